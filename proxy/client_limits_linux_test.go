package proxy

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"pen/state"
)

// dialFrom connects from an address of this machine.
func dialFrom(t testing.TB, from, to string) duplex {
	t.Helper()
	d := net.Dialer{Timeout: 5 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.Dial("tcp", to)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	c.SetDeadline(time.Now().Add(10 * time.Second))
	return c.(duplex)
}

// isServed connects, and reports whether an echo comes back. If not, the proxy has to reset the
// connection.
func isServed(t testing.TB, from, to string, say string) bool {
	t.Helper()
	d := net.Dialer{Timeout: 5 * time.Second, LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}}
	c, err := d.Dial("tcp", to)
	if err == nil {
		defer c.Close()
		c.SetDeadline(time.Now().Add(10 * time.Second))
		if _, err = io.WriteString(c, say); err == nil {
			_, err = c.Read(make([]byte, 1))
		}
	}
	if err != nil && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("got %v, want an answer or a reset", err)
	}
	return err == nil
}

func turnedAway(t testing.TB, from, to string) {
	t.Helper()
	if isServed(t, from, to, "hello") {
		t.Errorf("%s is served", from)
	}
}

func (r *relay) refusals(why Cause, want uint64) {
	r.t.Helper()
	if got := r.front.limited[why-ClientConnMax].Load(); got != want {
		r.t.Errorf("%v: %d refused, want %d", why, got, want)
	}
}

func echoes(t *testing.T) []string { return []string{startServer(t, loopback, echo)} }

func TestConnectionsOfOneClientHaveALimit(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		before := r.dial()
		exchange(t, before, "before there was a limit")
		r.set(state.OptClientConnMax, 2)
		second := r.dial()
		exchange(t, second, "hello")
		at := before.RemoteAddr().String()
		turnedAway(t, "127.0.0.1", at)
		r.refusals(ClientConnMax, 1)
		exchange(t, dialFrom(t, "127.0.0.2", at), "another client")
		before.Close()
		eventually(t, "a place again", func() bool { return isServed(t, "127.0.0.1", at, "x") })

		r.apply(state.Set{Option: state.OptClientPrefix, Value: state.Text("24 64")})
		turnedAway(t, "127.0.0.3", at)
		r.apply(trust("127.0.0.1")[:2]...)
		r.apply(state.Set{Option: state.OptClientExempt, Value: state.Int(1)})
		exchange(t, r.dial(), "no limit for me")
		r.set(state.OptClientConnMax, 0)
		exchange(t, dialFrom(t, "127.0.0.3", at), "nor for anybody")
		exchange(t, second, "still here")
	})
}

func TestNewConnectionsOfOneClientHaveALimit(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		r.apply(state.Set{Option: state.OptClientRate, Value: state.Text("3/3600")})
		var at string
		for range 3 {
			c := r.dial()
			exchange(t, c, "hello")
			at = c.RemoteAddr().String()
			c.Close()
		}
		turnedAway(t, "127.0.0.1", at)
		r.refusals(ClientRate, 1)
		exchange(t, dialFrom(t, "127.0.0.2", at), "another client")
	})
}

// TestLimitsBehindAnotherProxy: they are for whom the header names. What that proxy asks for itself
// has none.
func TestLimitsBehindAnotherProxy(t *testing.T) {
	withRelay(t, echoing, func(t *testing.T, r *relay) {
		r.trust("127.0.0.1")
		r.apply(state.Set{Option: state.OptClientRate, Value: state.Text("1/3600")})
		at := r.dial().RemoteAddr().String()
		for _, client := range []string{"192.0.2.1", "192.0.2.2", "2001:db8::1"} {
			family := "TCP4"
			if strings.Contains(client, ":") {
				family = "TCP6"
			}
			header := fmt.Sprintf("PROXY %s %s %s 4711 80\r\n", family, client, client)
			if got := r.roundTrip(header, "hello"); got != "hello" {
				t.Errorf("%s: got %q", client, got)
			}
			if isServed(t, "127.0.0.1", at, header+"hello") {
				t.Errorf("%s is served again", client)
			}
		}
		for range 3 {
			if got := r.roundTrip("PROXY UNKNOWN\r\n", "check"); got != "check" {
				t.Errorf("a check of the proxy's own: got %q", got)
			}
		}
		r.refusals(ClientRate, 3)
	})
}

func TestLimitsWithTLSAndHTTP(t *testing.T) {
	s := newSafe(t, Options{}, startServer(t, loopback, echo))
	s.set(state.OptClientConnMax, state.Int(1))
	c := s.connect(s.client())
	exchange(t, c, "hello")
	turnedAway(t, "127.0.0.1", s.Address("")) // before any handshake
	c.Close()
	eventually(t, "nobody is counted any more", func() bool { return s.Proxy.frontend("").conns.Load() == 0 })
	exchange(t, s.connect(s.client()), "hello")

	w := newWeb(t, Options{}, startServer(t, loopback, mirror))
	w.set(state.OptClientConnMax, state.Int(1))
	h := w.dial()
	io.WriteString(h, "GET /up HTTP/1.1\r\nHost: a\r\nConnection: upgrade\r\nUpgrade: echo\r\n\r\n")
	if _, err := io.ReadFull(h, make([]byte, 12)); err != nil {
		t.Fatal(err)
	}
	turnedAway(t, "127.0.0.1", w.Address(""))
	h.Close() // by now a loop has it
	eventually(t, "a place again", func() bool { return isServed(t, "127.0.0.1", w.Address(""), "GET / HTTP/1.0\r\n\r\n") })
}

func TestFlowsOfOneClientHaveALimit(t *testing.T) {
	s := newUnstartedProxy(t, Options{}, 0, datagrams(t, loopback, called("A")))
	s.set(state.OptProtocol, state.Int(int(state.UDP)))
	s.set(state.OptClientConnMax, state.Int(2))
	s.start()
	for i, want := range []string{"A x", "A x", "-"} {
		c := newCaller(t, s.Address(""))
		c.say("x")
		wait := 5 * time.Second
		if want == "-" {
			eventually(t, "it is refused", func() bool { return s.Stats("").Refused["client_conn_max"] == 1 })
			wait = time.Millisecond
		}
		if got := c.hear(wait); got != want {
			t.Errorf("flow %d: got %q, want %q", i, got, want)
		}
	}
}

// lines is a log that tests read.
type lines struct {
	mu sync.Mutex
	bytes.Buffer
}

func (l *lines) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.Write(b)
}

func (l *lines) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.Buffer.String()
}

func TestAClientAtItsLimitIsNamed(t *testing.T) {
	log := &lines{}
	s := newTestProxy(t, Options{Log: slog.New(slog.NewTextHandler(log, nil))}, startServer(t, loopback, echo))
	var mu sync.Mutex
	var records []AccessRecord
	s.SetHooks(Hooks{OnClose: func(r *AccessRecord) {
		mu.Lock()
		defer mu.Unlock()
		records = append(records, *r)
	}})
	s.apply(state.Set{Option: state.OptClientPrefix, Value: state.Text("24 64")}, state.Set{Option: state.OptClientRate, Value: state.Text("1/3600")})
	exchange(t, s.dial(), "hello")
	for range 5 {
		turnedAway(t, "127.0.0.1", s.Address(""))
	}
	if got, want := log.String(), "client=127.0.0.0/24 limit=client_rate refused=1"; strings.Count(got, "reached its limit") != 1 || !strings.Contains(got, want) {
		t.Errorf("got %s, want one line with %s", got, want)
	}
	mu.Lock()
	defer mu.Unlock()
	if len(records) != 5 || records[0].Cause != ClientRate || records[0].Client.Addr() != netip.MustParseAddr("127.0.0.1") || records[0].Server != state.None {
		t.Errorf("got %+v", records)
	}
	if st := s.Stats(""); st.Refused["client_rate"] != 5 || st.Accepted != 6 {
		t.Errorf("got %+v", st)
	}
}

// BenchmarkConnectionsWithLimits has the processor time of a connection with everything around it,
// client and server, too.
func BenchmarkConnectionsWithLimits(b *testing.B) {
	for _, limits := range []string{"off", "on"} {
		b.Run(limits, func(b *testing.B) {
			s := newTestProxy(b, Options{Log: discardLog}, startServer(b, loopback, echo))
			if limits == "on" {
				s.apply(state.Set{Option: state.OptClientConnMax, Value: state.Int(1000)}, state.Set{Option: state.OptClientRate, Value: state.Text("10000000/1")})
			}
			var before, after syscall.Rusage
			syscall.Getrusage(syscall.RUSAGE_SELF, &before)
			for b.Loop() {
				if !isServed(b, "127.0.0.1", s.Address(""), "x") {
					b.Fatal("refused")
				}
			}
			syscall.Getrusage(syscall.RUSAGE_SELF, &after)
			used := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
			b.ReportMetric(float64(used)/1000/float64(b.N), "cpu-us/op")
		})
	}
}
