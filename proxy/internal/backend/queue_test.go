package backend

import (
	"net/netip"
	"strings"
	"testing"

	"pen/state"
)

// TestWhomAPlaceIsFor: a client takes any server, or with stubborn only its own; and who had the
// server may use hard.
func TestWhomAPlaceIsFor(t *testing.T) {
	w := newWorld(t, 2)
	w.limits(0, 1, 1)
	w.limits(1, 1, 2)
	w.set(state.OptQueue, state.Int(9))
	w.visits("10.0.0.1", "B")
	w.visits("10.0.0.2", "A")
	b, a := w.holds("10.0.0.3", "B"), w.holds("10.0.0.4", "A")
	var order []string
	wait := func(client string) {
		addr := netip.MustParseAddr(client)
		sel := w.Select(addr, 1, w.now)
		if _, mustWait := w.Next(&sel, addr, w.now); !mustWait {
			order = append(order, client+" at once")
			return
		}
		w.Enqueue(&Waiter{Resume: func(_ Selection, v *Server) bool {
			order = append(order, client+" "+serverName(v.index))
			return true
		}}, &sel, addr, 0)
	}
	wait("10.0.0.9")
	wait("10.0.0.2")
	wait("10.0.0.1") // has an extra place at B
	w.Release(a)
	w.set(state.OptStubborn, state.Bool(true))
	w.Release(b)
	w.Release(b) // now B has nobody, and the one who is left waits for A
	if got, want := strings.Join(order, ", "), "10.0.0.1 B, 10.0.0.9 A"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	w.Release(a)
	if got, want := strings.Join(order, ", "), "10.0.0.1 B, 10.0.0.9 A, 10.0.0.2 A"; got != want {
		t.Errorf("stubborn: got %s, want %s", got, want)
	}
}
