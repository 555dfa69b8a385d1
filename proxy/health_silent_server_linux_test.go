package proxy

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"pen/state"
)

// gate lets servers answer, or hang until it is open again.
type gate struct {
	mu   sync.Mutex
	shut chan struct{} // nil: open
}

func (g *gate) close() { g.mu.Lock(); g.shut = make(chan struct{}); g.mu.Unlock() }

func (g *gate) open() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.shut != nil {
		close(g.shut)
		g.shut = nil
	}
}

func (g *gate) pass() {
	g.mu.Lock()
	shut := g.shut
	g.mu.Unlock()
	if shut != nil {
		<-shut
	}
}

// pageBehind is a server that answers requests with its name when the gate is open.
func pageBehind(t testing.TB, g *gate, name string) string {
	at := startServer(t, loopback, func(c duplex) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			g.pass()
			fmt.Fprintf(c, "HTTP/1.1 200 OK\r\nContent-Length: 1\r\nConnection: close\r\n\r\n%s", name)
		}
	})
	t.Cleanup(g.open)
	return at
}

// TestSilenceIsSeen: three clients wait for a server that hangs; when it goes on they have their
// answers, and it is well. Unanswered datagrams say nothing about a server.
func TestSilenceIsSeen(t *testing.T) {
	const silence = 100 * time.Millisecond
	request := "GET / HTTP/1.1\r\nHost: a\r\n\r\n"
	from := func(s *testProxy, network string, n int) net.Conn {
		at, err := net.ResolveUDPAddr("udp", fmt.Sprintf("127.0.0.%d:0", n))
		if err != nil {
			t.Fatal(err)
		}
		d := net.Dialer{LocalAddr: at}
		if network == "tcp" {
			d.LocalAddr = &net.TCPAddr{IP: at.IP}
		}
		c, err := d.Dial(network, s.Address(""))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(20 * time.Second))
		return c
	}
	overTCP := func(s *testProxy, n int) net.Conn { return from(s, "tcp", n) }
	for _, tt := range []struct {
		name  string
		start func(servers ...string) (s *testProxy, client func(*testProxy, int) net.Conn)
	}{
		{"loop", func(servers ...string) (*testProxy, func(*testProxy, int) net.Conn) {
			return newTestProxy(t, Options{silence: silence}, servers...), overTCP
		}},
		{"http", func(servers ...string) (*testProxy, func(*testProxy, int) net.Conn) {
			return newWeb(t, Options{silence: silence}, servers...), overTCP
		}},
		{"tls", func(servers ...string) (*testProxy, func(*testProxy, int) net.Conn) {
			s := newSafe(t, Options{silence: silence}, servers...)
			return s.testProxy, func(_ *testProxy, n int) net.Conn { return tls.Client(from(s.testProxy, "tcp", n), s.client()) }
		}},
		{"udp", func(...string) (*testProxy, func(*testProxy, int) net.Conn) { return nil, nil }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var g, always gate
			var s *testProxy
			client := func(s *testProxy, n int) net.Conn { return from(s, "udp", n) }
			if tt.name == "udp" {
				answer := func(g *gate) func(string) []string {
					return func(string) []string { g.pass(); return []string{"x"} }
				}
				a, b := datagrams(t, loopback, answer(&g)), datagrams(t, loopback, answer(&always))
				t.Cleanup(g.open)
				s = newUDP(t, Options{silence: silence}, 0, a, b)
			} else {
				s, client = tt.start(pageBehind(t, &g, "A"), pageBehind(t, &always, "B"))
			}
			s.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptRoundRobin, Value: state.Bool(true)})
			talk := func(n int) net.Conn {
				c := client(s, n)
				if _, err := io.WriteString(c, request); err != nil {
					t.Fatal(err)
				}
				return c
			}
			hear := func(c net.Conn) {
				t.Helper()
				if n, err := c.Read(make([]byte, 1000)); n == 0 {
					t.Errorf("no answer: %v", err)
				}
				c.Close()
			}
			for n := range 2 {
				hear(talk(10 + n))
			}
			if got := s.Servers("")[0]; got.FirstByte == 0 || got.Silent != (state.Down{}) {
				t.Fatalf("it has answered: %+v", got)
			}
			g.close()
			var clients []net.Conn
			for n := range 6 {
				clients = append(clients, talk(20+n))
			}
			if tt.name == "udp" {
				time.Sleep(5 * silence)
			} else {
				eventually(t, "silence", func() bool { return s.Servers("")[0].Silent.Since != 0 })
				eventually(t, "it is counted", func() bool { return s.Servers("")[0].WentDown > 0 })
			}
			if got, want := s.Servers(""), tt.name != "udp"; got[0].Skipped != want || got[1].Silent.Since != 0 || (got[0].WentDown == 1) != want {
				t.Errorf("got %+v", got)
			}
			g.open()
			for _, c := range clients {
				hear(c)
			}
			eventually(t, "an answer", func() bool { return s.Servers("")[0].Silent.Since == 0 })
		})
	}
}

// TestServersThatNeverAnswerAreWell: those of syslog take what clients say, and monitors say
// nothing.
func TestServersThatNeverAnswerAreWell(t *testing.T) {
	const silence = 50 * time.Millisecond
	mute := func(c duplex) { io.Copy(io.Discard, c) }
	s := newTestProxy(t, Options{silence: silence}, startServer(t, loopback, mute), startServer(t, loopback, mute))
	for range 8 {
		io.WriteString(s.dial(), "<13>hello\n")
	}
	s.dial().Close()
	eventually(t, "time passes", func() bool { return s.Stats("").Unanswered == 8 })
	for _, got := range s.Servers("") {
		if got.Silent != (state.Down{}) || got.Skipped || got.FirstByte != 0 {
			t.Errorf("got %+v", got)
		}
	}
}

func TestDataOnAnOldConnectionEndsSilence(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	c := s.dial()
	exchange := func() {
		io.WriteString(c, "x")
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	exchange()
	silent := state.Down{Since: state.At(time.Now()), Reason: "no answer"}
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.SetServer{Fields: state.FieldSilent, Server: state.Server{Silent: silent}})
	eventually(t, "silence", func() bool { return s.Servers("")[0].Silent == silent })
	exchange()
	eventually(t, "its end", func() bool { return s.Servers("")[0].Silent.Since == 0 })
}
