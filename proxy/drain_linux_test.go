package proxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"pen/internal/base/inet"
	"pen/state"
)

// dial connects from that machine.
func (m *machine) dial(t *testing.T, at string) (c duplex) {
	m.in(func() {
		conn, err := net.DialTimeout("tcp", at, hangs)
		if err != nil {
			t.Error(err)
			return
		}
		t.Cleanup(func() { conn.Close() })
		conn.SetDeadline(time.Now().Add(hangs))
		c = conn.(duplex)
	})
	if c == nil {
		t.FailNow()
	}
	return c
}

func TestDrainingServesOnlyThoseWhoCameBefore(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	far := newMachine(t)
	ip(t, "addr add fd00:99::1/64 dev cable nodad")
	far.in(func() { ip(t, "addr add fd00:99::2/64 dev far nodad") })
	for _, at := range []string{"10.99.0.1:80", "[fd00:99::1]:80"} {
		s := newUnstartedProxy(t, Options{Loops: 2}, 1, startServer(t, loopback, echo))
		s.listen(at)
		s.start()
		first := far.dial(t, at)
		exchange(t, first, "before")
		waiting := far.dial(t, at) // in the backlog, since there is one slot

		s.SetMode(Draining)
		far.in(func() { unanswered(t, at) })
		exchange(t, first, "after")
		if n := s.ConnsLeft(); n != 1 {
			t.Errorf("ConnsLeft = %d, want 1", n)
		}
		first.Close()
		exchange(t, waiting, "from the backlog")
		waiting.Close()
		local := dial(t, at)
		exchange(t, local, "from this machine")

		s.leave(10)
		s.set(state.OptRoundRobin, state.Bool(true))
		far.in(func() { unanswered(t, at) })
		s.SetMode(Serving)
		exchange(t, local, "kept")
		exchange(t, far.dial(t, at), "served again")

		s.SetMode(Draining)
		s.SetMode(Standby)
		cut(t, "the client", local)
		s.SetMode(Draining)
		resetAtOnce(t, at)
		s.spotless()
	}
}

// A client whose handshake has begun before the drain is served.
func TestDrainingCompletesHandshakes(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	const at = "10.99.0.1:80"
	far := newMachine(t)
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.listen(at)
	// The kernel ignores the ACK that ends the handshake, until data arrives.
	unix.SetsockoptInt(int(s.frontend("").listenersInUse()[0].fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, 60)
	c := far.dial(t, at)
	s.SetMode(Draining)
	if n := s.Stats("").Accepted; n != 0 {
		t.Fatalf("%d clients are accepted already", n)
	}
	exchange(t, c, "half open")
}

func TestDrainingTurnsAwayNewUnixClients(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.listen(filepath.Join(t.TempDir(), "front"))
	old := s.dial()
	exchange(t, old, "before")
	s.SetMode(Draining)
	if got := all(t, s.dial()); got != "" {
		t.Errorf("a new client got %q", got)
	}
	exchange(t, old, "after")
}

func TestDrainingClosesIdlers(t *testing.T) {
	s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
	s.set(state.OptIdlers, state.Int(2))
	eventually(t, "idlers", func() bool { return s.Stats("").Idlers == 2 })
	if n := s.ConnsLeft(); n != 0 {
		t.Errorf("ConnsLeft = %d, want no idler counted", n)
	}
	s.SetMode(Draining)
	eventually(t, "no idlers", func() bool { return s.Servers("")[0].Conns == 0 })
}

// reconnectsOnDrain is the scenario of a client that is busy when the address moves.
func reconnectsOnDrain(s *httpRig) {
	own := s.own()
	stream := s.stream()
	s.SetMode(Draining)
	if n := s.ConnsLeft(); n != 1 {
		s.t.Errorf("ConnsLeft = %d, want 1", n)
	}
	s.finish()
	s.want(all(s.t, stream), own.name)
	if !s.protocol.http2 {
		r, err := s.send("POST", "/echo", strings.NewReader("order"))
		if err != nil {
			s.t.Fatal(err)
		}
		s.want(fmt.Sprint(all(s.t, r.Body), " ", r.Close), "order true")
		r.Body.Close()
		conn, _ := s.client.(*plainClient).conn(s.requests)
		s.want(all(s.t, conn), "")
		conn.Close()
	}
	eventually(s.t, "no connections", func() bool { return s.ConnsLeft() == 0 && own.conns.Load() == 0 })
}

// losesNoRequestOnDrain is the scenario of HTTP/1 clients that post all the time, and obey
// "Connection: close", while the address moves back and forth.
func losesNoRequestOnDrain(s *httpRig) {
	if s.protocol.http2 {
		return // this client would not replace its connection
	}
	var closes atomic.Int32
	atOnce(3, func() {
		client := &plainClient{dial: s.connect}
		for i := range 30 {
			s.SetMode([]Mode{Serving, Draining}[i%3/2])
			request, _ := http.NewRequestWithContext(s.requests, http.MethodPost, s.scheme()+"://localhost/echo", strings.NewReader("order"))
			r, err := client.RoundTrip(request)
			if err != nil {
				s.t.Errorf("request %d: %v", i, err)
				return
			}
			if body, err := io.ReadAll(r.Body); string(body) != "order" || err != nil {
				s.t.Errorf("request %d: got %q, %v", i, body, err)
			}
			if r.Body.Close(); r.Close {
				closes.Add(1)
				conn, _ := client.conn(s.requests)
				conn.Close()
			}
		}
	})
	if closes.Load() == 0 {
		s.t.Error("no client was asked to reconnect")
	}
}

func TestDrainingClosesOnlyIdleHTTPConnections(t *testing.T) {
	if !inOwnProcess(t) {
		return
	}
	sideBySide(t, []string{"own", "reuse"}, func(t *testing.T, variant string) {
		const head, switched = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n", "HTTP/1.1 101 Switching Protocols\r\nUpgrade: echo\r\nConnection: Upgrade\r\n\r\n"
		finish := make(chan struct{})
		s := newUnstartedProxy(t, Options{}, 0, startServer(t, loopback, func(c duplex) {
			request := make([]byte, 4096)
			n, _ := c.Read(request)
			switch strings.Fields(string(request[:n]) + " - -")[1] {
			case "/tunnel":
				io.WriteString(c, switched)
			case "/slow":
				io.WriteString(c, head+"o")
				<-finish
				io.WriteString(c, "k")
			default:
				io.WriteString(c, head+"ok")
			}
			echo(c)
		}))
		s.apply(state.SetLevel{Level: state.NewestLevel})
		s.set(state.OptHTTP, state.Bool(true))
		s.set(state.OptHTTPReuse, state.Bool(variant == "reuse"))
		s.start()
		defer close(finish)
		expect := func(c duplex, want string) {
			t.Helper()
			got := make([]byte, len(want))
			if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
				t.Fatalf("read = %q, %v; want %q", got, err, want)
			}
		}
		begin := func(request, want string) duplex {
			c := s.dial()
			io.WriteString(c, "GET "+request+"\r\nHost: a\r\n\r\n")
			expect(c, want)
			return c
		}
		tunnel := begin("/tunnel HTTP/1.1\r\nUpgrade: echo\r\nConnection: Upgrade", switched)
		slow := begin("/slow HTTP/1.1", head+"o")
		began := time.Now()
		idle := begin("/ HTTP/1.1", head+"ok")
		s.SetMode(Draining)
		if got := all(t, idle); got != "" {
			t.Errorf("the idle client got %q", got)
		}
		if took := time.Since(began); took < reconnectIdle-tickLength {
			t.Errorf("closed after %v, want %v of idleness", took, reconnectIdle)
		}
		exchange(t, tunnel, "still there")
		finish <- struct{}{}
		expect(slow, "k")
	})
}

func sortedFlows(flows []inet.Flow) (all []string) {
	for _, f := range flows {
		all = append(all, fmt.Sprint(f))
	}
	slices.Sort(all)
	return all
}

func TestFlowsOfADrainingNode(t *testing.T) {
	needNativeSockets(t)
	for _, listen := range []string{"127.0.0.2:0", "[::]:0"} {
		t.Run(listen, func(t *testing.T) {
			server := netip.MustParseAddrPort(startUDPPeerServer(t, "127.0.0.3:0"))
			s := newUDP(t, Options{Loops: 2, Virtual: []netip.Addr{local4}}, 0, server.String())
			s.listen(listen)
			at := netip.AddrPortFrom(local4, netip.MustParseAddrPort(s.Address("")).Port())
			var want []inet.Flow
			open := func() (caller, netip.AddrPort) {
				c := newCaller(t, at.String())
				want = append(want, inet.Flow{Local: at, Remote: addrPortOf(c.LocalAddr()), UDP: true})
				return c, c.seenAs()
			}
			plain, seen := open()
			s.set(state.OptSource, state.Text(local4.String()))
			_, source := open()
			want = append(want, inet.Flow{Local: source, Remote: server, UDP: true})
			s.SetMode(Draining)
			if diff := cmp.Diff(sortedFlows(want), sortedFlows(s.Flows())); diff != "" {
				t.Errorf("Flows (-want +got):\n%s", diff)
			}
			if got := plain.seenAs(); got != seen {
				t.Errorf("the server sees %v, want %v as before", got, seen)
			}
		})
	}
}

func TestOneWayFlowsDoNotDrain(t *testing.T) {
	needNativeSockets(t)
	for name, c := range map[string]struct {
		listen                 string
		datagrams, left, flows int
		answered               bool
	}{
		"one-way":          {"127.0.0.2:0", 11, 0, 0, false},
		"repeated request": {"127.0.0.2:0", 10, 1, 1, false},
		"answered once":    {"127.0.0.2:0", 20, 1, 1, true},
		"own address":      {"127.0.0.1:0", 20, 1, 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			server, err := net.ListenPacket("udp", "127.0.0.3:0")
			if err != nil {
				t.Fatal(err)
			}
			defer server.Close()
			server.SetDeadline(time.Now().Add(hangs))
			s := newUDP(t, Options{Virtual: []netip.Addr{local4}}, 0, server.LocalAddr().String())
			s.listen(c.listen)
			client := s.call()
			for i := range c.datagrams {
				client.say("line")
				_, from, err := server.ReadFrom(make([]byte, 16))
				if err != nil {
					t.Fatal(err)
				}
				if c.answered && i == 0 {
					server.WriteTo([]byte("ok"), from)
					client.hear(hangs)
				}
			}
			s.SetMode(Draining)
			if left, flows := s.ConnsLeft(), len(s.Flows()); left != c.left || flows != c.flows {
				t.Errorf("%d left and %d to forward, want %d and %d", left, flows, c.left, c.flows)
			}
		})
	}
}

// startUDPPeerServer answers each datagram with its sender's address.
func startUDPPeerServer(t testing.TB, at string) string {
	c, err := net.ListenPacket("udp", at)
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		for buf := make([]byte, 512); ; {
			_, from, err := c.ReadFrom(buf)
			if errors.Is(err, net.ErrClosed) {
				return
			}
			c.WriteTo([]byte(from.String()), from)
		}
	}()
	t.Cleanup(func() { c.Close(); <-done })
	return c.LocalAddr().String()
}

// seenAs returns from where a startUDPPeerServer gets the client's datagrams.
func (c caller) seenAs() netip.AddrPort {
	c.t.Helper()
	c.say("who")
	seen, err := netip.ParseAddrPort(c.hear(hangs))
	if err != nil {
		c.t.Fatal(err)
	}
	return seen
}

func TestListeningPorts(t *testing.T) {
	needNativeSockets(t)
	linkLocal := netip.MustParseAddr("fe80::1") // cannot be bound
	s := newTestProxy(t, Options{Virtual: []netip.Addr{local4, linkLocal, local6}})
	if got := s.ListeningPorts(); got != nil {
		t.Errorf("got %v for a port on the machine's own address", got)
	}
	port := freeEverywhere(t)
	s.apply(s.bare("", port))
	want := []inet.Flow{{Local: netip.MustParseAddrPort(on(local4, port))}, {Local: netip.MustParseAddrPort(on(local6, port))}}
	if got := s.ListeningPorts(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	s.listen("0.0.0.0:" + port)
	if got := s.ListeningPorts(); !slices.Equal(got, want[:1]) {
		t.Errorf("got %v, want %v", got, want[:1])
	}
}
