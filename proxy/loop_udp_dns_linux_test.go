package proxy

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
	"pen/state"
)

// dnsMessage serves as a query and as its reply.
func dnsMessage(id int, name string) string {
	return fmt.Sprintf("%02x\x01\x00\x00\x01\x00\x00\x00\x00\x00\x00%c%s\x00\x00\x01\x00\x01", id, len(name), name)
}

// nameServer is the only server of a proxy with udp_dns. The test reads and replies for it.
type nameServer struct {
	t    *testing.T
	conn *net.UDPConn
}

func newDNS(t *testing.T, at string) (*testProxy, nameServer) {
	t.Helper()
	c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(at)))
	if err != nil {
		t.Skip(err) // no IPv6
	}
	t.Cleanup(func() { c.Close() })
	s := newUDP(t, Options{Loops: 1}, 0, c.LocalAddr().String())
	s.set(state.OptUDPDNS, state.Bool(true))
	return s, nameServer{t, c}
}

// gets sends a query through the proxy, and returns from where it has arrived.
func (n nameServer) gets(c caller, query string) netip.AddrPort {
	n.t.Helper()
	c.say(query)
	return n.awaits(query)
}

func (n nameServer) awaits(query string) netip.AddrPort {
	n.t.Helper()
	buf := make([]byte, 512)
	n.conn.SetReadDeadline(time.Now().Add(5 * time.Second))
	size, from, err := n.conn.ReadFromUDPAddrPort(buf)
	if err != nil || !strings.HasSuffix(string(buf[:size]), query) {
		n.t.Fatalf("the server got %q, %v, want %q", buf[:size], err, query)
	}
	return from
}

func (n nameServer) sends(to netip.AddrPort, replies ...string) {
	for _, reply := range replies {
		_, _ = n.conn.WriteToUDPAddrPort([]byte(reply), to)
	}
}

func (c caller) expect(replies ...string) {
	c.t.Helper()
	for _, want := range replies {
		if got := c.hear(5 * time.Second); got != want {
			c.t.Fatalf("the client got %q, want %q", got, want)
		}
	}
}

func (s *testProxy) awaitNoFlows() {
	s.t.Helper()
	eventually(s.t, "all flows have ended", func() bool { return s.engine.conns.Load() == 0 })
}

func TestDNSFlowEndsWithItsLastAnswer(t *testing.T) {
	s, server := newDNS(t, loopback)
	ends := make(chan Cause, 8)
	s.SetHooks(Hooks{OnClose: func(r *AccessRecord) { ends <- r.Cause }})
	c, first, second := s.call(), dnsMessage(1, "www"), dnsMessage(2, "www")
	server.gets(c, first)
	from := server.gets(c, second)
	// Neither a duplicate nor what was meant for the port's previous client counts.
	server.sends(from, second, second, dnsMessage(1, "other"), dnsMessage(3, "www"), "", first)
	c.expect(second, first)
	s.awaitNoFlows()
	if st, why := s.Stats(""), <-ends; st.Accepted != 1 || st.DroppedDatagrams != 4 || why != Answered {
		t.Errorf("%d flows, %d dropped, end %v; want 1, 4, answered", st.Accepted, st.DroppedDatagrams, why)
	}
	s.spotless()
}

func TestDNSFlowForgetsALostQuery(t *testing.T) {
	s, server := newDNS(t, loopback)
	s.set(state.OptIdle, state.Int(2))
	c, query := s.call(), dnsMessage(2, "www")
	server.gets(c, dnsMessage(1, "lost"))
	eventually(t, "a new flow for a client that keeps asking", func() bool {
		server.sends(server.gets(c, query), query)
		c.expect(query)
		return s.Stats("").Accepted > 1
	})
}

func TestDNSFlowsGetRandomPorts(t *testing.T) {
	for name, c := range map[string]struct {
		server string
		option state.Option
		value  state.Value
	}{
		"IPv6":      {"[::1]:0", state.OptRoundRobin, state.Bool(true)},
		"survive":   {loopback, state.OptSurvive, state.Bool(true)},
		"source":    {loopback, state.OptSource, state.Text("127.0.0.9")},
		"proxy_out": {loopback, state.OptProxyOut, state.Int(int(state.ProxyV2))},
	} {
		t.Run(name, func(t *testing.T) {
			s, server := newDNS(t, c.server)
			client, steps, last := s.call(), map[uint16]bool{}, netip.AddrPort{}
			for id := range 40 {
				if id == 1 { // there is a spare socket now
					s.set(c.option, c.value)
				}
				query := dnsMessage(id, "www")
				from := server.gets(client, query)
				server.sends(from, query)
				client.expect(query)
				steps[from.Port()-last.Port()], last = true, from
			}
			if len(steps) < 30 || (name == "source") != (last.Addr().String() == "127.0.0.9") {
				t.Errorf("%d different steps between 40 ports; the last query came from %v", len(steps), last)
			}
			s.awaitNoFlows()
		})
	}
}

func TestDNSDuplicateDoesNotWaitForTheSocketsNextClient(t *testing.T) {
	s, server := newDNS(t, loopback)
	one, two, query := s.call(), s.call(), dnsMessage(1, "www")
	from := server.gets(one, query)
	s.engine.onAllLoops(func(*loop) { // all this arrives in one turn
		server.sends(from, query+"one", query+"one")
		two.say(query)
	})
	one.expect(query + "one")
	from = server.awaits(query)
	s.engine.onAllLoops(func(*loop) { server.sends(from, query+"two", query+"two") })
	two.expect(query + "two")
	eventually(t, "the socket with the duplicate is closed", func() bool { return s.engine.filesInUse() == 0 })
}

func TestOnlyACompletePollShowsThatASpareSocketIsEmpty(t *testing.T) {
	needNativeSockets(t)
	s, server := newDNS(t, loopback)
	s.inLoops(func(l *loop) {
		dial := sock.Dial{To: addrPortOf(server.conn.LocalAddr()), UDP: true}
		fd, _, _ := dial.Connect()
		defer sock.Close(fd)
		spare := spareSocket{fd, l.flows.spares.poll}
		for _, events := range []int{maxEvents, maxEvents - 1} {
			server.sends(sock.LocalAddr(fd), "left over")
			l.handleEvents(make([]sock.Event, events))
			if got, want := l.flows.spares.isEmpty(spare), events < maxEvents; got != want {
				t.Errorf("after %d events that did not name the socket: empty is %v, want %v", events, got, want)
			}
		}
	})
}

func TestDNSFlowKeepsItsQueriesInAHotUpgrade(t *testing.T) {
	needNativeSockets(t)
	s, server := newDNS(t, loopback)
	c, query := s.call(), dnsMessage(1, "www")
	from := server.gets(c, query)
	flows, sockets, err := s.Pause()
	if err != nil {
		t.Fatal(err)
	}
	fd, _ := sock.Dup(sock.FD(sockets[0]))
	s.engine.onAllLoops(func(l *loop) { l.conns.all(l.close) })
	if err := s.AdoptFlows(flows, []int{int(fd)}); err != nil {
		t.Fatal(err)
	}
	s.Resume()
	server.sends(from, dnsMessage(1, "other"), query)
	c.expect(query)
	s.awaitNoFlows()
}

// detectDNS replaces udp_dns by its default on port 53, and lets the listener's port pass for that one.
func (s *testProxy) detectDNS(port uint16) {
	s.set(state.OptUDPDNS, state.Bool(false))
	s.set(state.OptDetectDNS, state.Bool(true))
	s.inLoops(func(*loop) {
		for _, ln := range *s.engine.listeners.Load() {
			ln.bound = netip.AddrPortFrom(ln.bound.Addr(), port)
		}
	})
}

func TestOnlyQueriesToPort53AreTakenForDNS(t *testing.T) {
	query := dnsMessage(1, "www")
	for _, c := range []struct {
		about string
		port  uint16
		off   bool
		sends []string
		dns   bool
	}{
		{"a query", 53, false, []string{query}, true},
		{"another port", 5353, false, []string{query}, false},
		{"no udp_dns", 53, true, []string{query}, false},
		{"a tunnel", 53, false, []string{"a tunnel's first message"}, false},
		{"a tunnel that begins with a query", 53, false, []string{query, "a tunnel's message"}, false},
		{"a query in a tunnel's flow", 53, false, []string{"a tunnel's message", query}, false},
	} {
		t.Run(c.about, func(t *testing.T) {
			s, server := newDNS(t, loopback)
			client := s.call()
			s.detectDNS(c.port)
			if c.off {
				s.set(state.OptDetectDNS, state.Bool(false))
			}
			var from netip.AddrPort
			for _, datagram := range c.sends {
				from = server.gets(client, datagram)
			}
			server.sends(from, "unasked", query)
			if c.dns {
				client.expect(query)
				s.awaitNoFlows()
				return
			}
			client.expect("unasked", query)
			server.sends(from, "and more")
			client.expect("and more")
		})
	}
}

func TestOtherTrafficOnPort53GetsNoLateAnswer(t *testing.T) {
	query := dnsMessage(1, "www")
	answer := query[:2] + "\x81" + query[3:]
	s, server := newDNS(t, loopback)
	client := s.call()
	s.detectDNS(53)
	from := server.gets(client, "a tunnel's first message")
	server.sends(from, answer, "the tunnel's reply")
	client.expect("the tunnel's reply")

	server.gets(client, query)
	server.sends(from, answer)
	client.expect(answer)
}

func TestDNSBehindAPassedProxyHeaderIsDetected(t *testing.T) {
	query := dnsMessage(1, "www")
	answer := query[:2] + "\x81" + query[3:]
	stray := "\xff" + answer[1:]
	v1, v2 := "PROXY TCP4 192.0.2.1 192.0.2.2 1024 53\r\n", string(proxyproto.AppendDatagram(nil, proxyproto.Addrs{}))
	s, server := newDNS(t, loopback)
	client := s.call()
	s.detectDNS(53)
	for _, headers := range []string{v1, v2, v1 + v2} {
		server.sends(server.gets(client, headers+query), stray, answer)
		client.expect(answer)
	}
}
