package transport

import (
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pen/cluster/internal/ident"
	"pen/test/lib/poll"
)

// TestRefusalsForPeople: one line for one address and reason, whoever had called.
func TestRefusalsForPeople(t *testing.T) {
	r := refusals{log: slog.New(slog.DiscardHandler)}
	at := netip.MustParseAddr("10.0.0.9")
	r.add(at, &RefusedError{Reason: WrongKey, Detail: "theirs is another", Hello: Hello{Node: ident.ID{3}}}, true)
	r.add(at, &RefusedError{Reason: WrongKey}, false)
	r.add(at, &RefusedError{Reason: WrongKey}, false)
	r.add(at, &RefusedError{Reason: TooSlow}, false)
	var said []string
	for _, one := range r.list() {
		said = append(said, one.String())
		if one.Reason == WrongKey && (one.Node != ident.ID{3} || one.First.After(one.Last)) {
			t.Errorf("%+v", one)
		}
	}
	slices.Sort(said)
	if want := []string{"10.0.0.9, 3 times: wrong key: theirs is another", "10.0.0.9: too slow"}; !slices.Equal(said, want) {
		t.Errorf("got %q, want %q", said, want)
	}
}

// TestQueuedAttempts: what a known peer has tried while this process was stopped
// comes all at once. That is no trouble of anybody's; of a stranger it is.
func TestQueuedAttempts(t *testing.T) {
	for _, known := range []bool{true, false} {
		cfg := nodeConfig(1, nil)
		w := startWire(t, cfg)
		if known {
			w.stop()
			cfg.Peers = []netip.Addr{cfg.Listen.Addr()} // where the attempts come from
			w = startWire(t, cfg)
		}
		for range handshakesEach + 4 {
			d := net.Dialer{LocalAddr: &net.TCPAddr{IP: cfg.Listen.Addr().AsSlice()}}
			c, err := d.DialContext(t.Context(), "tcp", w.Addr().String())
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
		}
		if !known {
			poll.Until(t, 2*time.Second, func() bool { return w.RefusedTotal()[TooMany] == 4 }, "not four too many", poll.Every(ms))
			continue
		}
		poll.Until(t, 2*time.Second, func() bool {
			w.mu.Lock()
			defer w.mu.Unlock()
			return len(w.handshaking) == handshakesEach
		}, "the last of them does not wait", poll.Every(ms))
		time.Sleep(100 * ms) // the oldest are on their way out
		if got := w.RefusedTotal()[TooMany]; got != 0 || len(w.Refused()) != 0 {
			t.Errorf("%d refusals of a known peer: %v", got, w.Refused())
		}
	}
}
