package proxy

import (
	"bufio"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/internal/backend"
	"pen/state"
)

// tellPeer sends the client's address, and then echoes.
func tellPeer(c duplex) {
	fmt.Fprintln(c, c.RemoteAddr())
	echo(c)
}

// seenAs connects, and returns from where a tellPeer server sees it; invalid: it is not served.
func (s *testProxy) seenAs() netip.AddrPort {
	line, _, _ := bufio.NewReader(s.dial()).ReadLine()
	seen, _ := netip.ParseAddrPort(string(line))
	return seen
}

// allPortsBut returns the flows from local4 to a server with each port from 40000 to 40015 but one.
func allPortsBut(free uint16, to string, udp bool) (all []inet.Flow) {
	for port := uint16(40000); port <= 40015; port++ {
		if port != free {
			all = append(all, inet.Flow{Local: netip.AddrPortFrom(local4, port), Remote: netip.MustParseAddrPort(to), UDP: udp})
		}
	}
	return all
}

func TestPortsOfOtherNodesAreAvoided(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	fewPorts(t, "40000 40015")
	server := startServer(t, "127.0.0.3:9000", tellPeer)
	s := newUnstartedProxy(t, Options{Virtual: []netip.Addr{local4}}, 0, server)
	s.listen(t.TempDir() + "/front")
	s.set(state.OptSource, state.Text(local4.String()))
	s.start()
	taken := allPortsBut(40006, server, false)
	s.AvoidFlows("other", taken, nil)
	s.AvoidFlows("other", taken, nil)
	if got := s.seenAs(); got != netip.AddrPortFrom(local4, 40006) {
		t.Errorf("the server sees %v, want the one free port", got)
	}
	if got := s.seenAs(); got.IsValid() || s.Stats("").Refused["ports"] != 1 || s.Servers("")[0].Failures != 0 {
		t.Errorf("the server sees %v; want a refusal for lack of ports, and no failure", got)
	}
	s.AvoidFlows("other", nil, taken[:1])
	if got := s.seenAs(); got != taken[0].Local {
		t.Errorf("the server sees %v, want %v", got, taken[0].Local)
	}
	t.Run("udp", func(t *testing.T) {
		server := startUDPPeerServer(t, "127.0.0.3:9000")
		s := newUDP(t, Options{Virtual: []netip.Addr{local4}}, 0, server)
		s.listen("127.0.0.1:53")
		s.set(state.OptSource, state.Text(local4.String()))
		s.AvoidFlows("other", allPortsBut(40006, "127.0.0.4:1", true), nil)
		if got := s.call().seenAs(); got != netip.AddrPortFrom(local4, 40006) {
			t.Errorf("the server sees %v, want the one free port", got)
		}
	})
	t.Run("checks", func(t *testing.T) {
		s := newTestProxy(t, Options{Virtual: []netip.Addr{local4}}, "127.0.0.3:9100")
		s.set(state.OptSource, state.Text(local4.String()))
		f := s.frontend("")
		for i, at := range []string{"127.0.0.3:9100", "127.0.0.3:9101"} {
			startServer(t, at, func(c duplex) { io.Copy(io.Discard, c) })
			free := uint16(40010 + 2*i)
			s.AvoidFlows("other", allPortsBut(free, at, false), nil)
			c, err := prober{s.Proxy, f}.Dial(t.Context(), f.backend.Server(0), "tcp", at)
			if err != nil {
				t.Fatal(err)
			}
			if got := addrPortOf(c.LocalAddr()); got != netip.AddrPortFrom(local4, free) {
				t.Errorf("a check of %s comes from %v, want the one free port", at, got)
			}
			c.Close()
		}
	})
}

func TestAMovingNodeUsesOnlyReservedPorts(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	fewPorts(t, "40000 40015")
	s := newUnstartedProxy(t, Options{Virtual: []netip.Addr{local4}}, 0, startServer(t, "127.0.0.3:9000", tellPeer))
	s.listen(t.TempDir() + "/front")
	s.set(state.OptSource, state.Text(local4.String()))
	s.start()
	s.BeginMove()
	reserved := s.Flows()
	if len(reserved) != 4 {
		t.Fatalf("reserved %v, want a quarter of the ports", reserved)
	}
	for range reserved {
		if got := s.seenAs(); !slices.Contains(reserved, inet.Flow{Local: got}) {
			t.Errorf("the server sees %v, want one of %v", got, reserved)
		}
	}
	if got := s.seenAs().Addr().String(); got != "127.0.0.1" {
		t.Errorf("the server sees %v, want the machine's own address", got)
	}
	s.EndMove()
	if got := s.seenAs(); got.Addr() != local4 || len(s.Flows()) != 0 {
		t.Errorf("the server sees %v, and %v are reserved; want %v and none", got, s.Flows(), local4)
	}
}

func TestSurviveConnectsFromTheVirtualAddressTowardsTheServer(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	far := newMachine(t)
	for _, words := range []string{"10.99.0.9/32 dev cable", "10.99.0.5/24 dev cable", "fd00:99::1/64 dev cable nodad", "fd00:99::9/128 dev cable nodad preferred_lft 0"} {
		ip(t, "addr add "+words)
	}
	var server4, server6 string
	far.in(func() {
		ip(t, "addr add fd00:99::2/64 dev far nodad")
		server4, server6 = startServer(t, "10.99.0.2:80", tellPeer), startServer(t, "[fd00:99::2]:80", tellPeer)
	})
	virtual := []netip.Addr{away4, away6, netip.MustParseAddr("10.99.0.9"), netip.MustParseAddr("fd00:99::9")}
	s := newTestProxy(t, Options{Virtual: virtual, CheckOnStandby: true}, server4)
	want := func(server, want string) {
		t.Helper()
		s.server(0, server, nil)
		if got := s.seenAs().Addr().String(); got != want {
			t.Errorf("%s sees %s, want %s", server, got, want)
		}
	}
	want(server4, "10.99.0.1")
	s.apply(state.SetLevel{Level: state.NewestLevel}, state.Set{Option: state.OptSurvive, Value: state.Bool(true)})
	want(server4, "10.99.0.9")
	want(server6, "fd00:99::9")
	want(startServer(t, "10.99.0.1:80", tellPeer), "10.99.0.1")
	want(startServer(t, "10.99.0.5:80", tellPeer), "10.99.0.1")

	s.SetOnNodes(map[netip.Addr]bool{netip.MustParseAddr("fd00:99::2"): true})
	want(server4, "10.99.0.9")
	want(server6, "fd00:99::1")

	s.setLocal(Local{Virtual: virtual[:2]})
	want(server4, "10.99.0.1")

	s.setLocal(Local{Virtual: virtual})
	s.SetMode(Standby)
	ip(t, "addr del 10.99.0.9/32 dev cable")
	s.server(0, server4, nil)
	eventually(t, "a standby's check", func() bool { passed, _ := s.LastCheck("", 0); return passed })
}

func TestNodesBeginWithDifferentPorts(t *testing.T) {
	needNativeSockets(t)
	first := map[uint16]bool{}
	plan := dialPlan{server: &backend.Server{}, to: netip.AddrPortFrom(away4, 80), source: local4, survives: true}
	for range 5 {
		e := New(Options{Virtual: []netip.Addr{local4}}).engine
		e.fromLocalAddr(plan, time.Now(), func(_ netip.Addr, port uint16) bool { first[port] = true; return false })
	}
	if len(first) == 1 {
		t.Errorf("all nodes begin with %v", first)
	}
}

func TestFlowsAreServedWhileADrainingNodeHasThePorts(t *testing.T) {
	needNativeSockets(t)
	if !inOwnNetwork(t) {
		return
	}
	fewPorts(t, "40000 40015")
	server := startUDPPeerServer(t, "127.0.0.3:9000")
	s := newUDP(t, Options{Virtual: []netip.Addr{local4}}, 0, server)
	s.listen("127.0.0.2:53")
	s.apply(state.SetLevel{Level: state.NewestLevel})
	s.set(state.OptSurvive, state.Bool(true))
	taken := allPortsBut(0, server, true)
	s.AvoidFlows("other", taken, nil)
	if got := s.call().seenAs().Addr().String(); got != "127.0.0.1" {
		t.Errorf("the server sees %v, want the machine's own address", got)
	}
	s.AvoidFlows("other", nil, taken[4:])
	if got := s.call().seenAs().Addr(); got != local4 {
		t.Errorf("with free ports the server sees %v, want %v", got, local4)
	}
}
