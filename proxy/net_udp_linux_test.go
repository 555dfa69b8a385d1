package proxy

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pen/state"
)

// newNetUDP is newNetTestProxy for datagrams. It has its own listener. The accept loop of the TCP
// listener stays, and holds one connection slot.
func newNetUDP(t *testing.T, servers ...string) (*netTestProxy, string) {
	s := newNetTestProxy(t, servers...)
	s.setup(state.Set{Option: state.OptProtocol, Value: state.Int(int(state.UDP))})
	eventually(t, "the accept loop has its slot", func() bool { return s.front.conns.Load() == 1 })
	return s, s.open(listenAddr{addr: netip.MustParseAddrPort(loopback), udp: true}).String()
}

func TestNetFlows(t *testing.T) {
	s, at := newNetUDP(t, datagrams(t, loopback, called("a")), datagrams(t, loopback, called("b")))
	c := newCaller(t, at)
	c.ask("x", "b x")
	c.ask("", "b ")
	newCaller(t, at).ask("x", "b x")
	countTraffic(s.engine, s.front)
	clients := slices.Collect(s.backend.Affinity().All(present()))
	if v := s.backend.ServerStats()[1]; v.Conns != 2 || v.Sent != 2 || v.Received != 8 || len(clients) != 1 || clients[0].Connects != 2 {
		t.Errorf("server = %+v, clients = %+v", v, clients)
	}
}

func TestNetFlowLeavesAServerThatIsAway(t *testing.T) {
	s, at := newNetUDP(t, datagrams(t, loopback, called("a")), refusingUDP(t))
	c := newCaller(t, at)
	c.say("lost")
	eventually(t, "the dead server is marked and the flow over", func() bool {
		return s.backend.ServerStats()[1].Failures > 0 && len(s.engine.connsOf(s.front)) == 0
	})
	c.ask("x", "a x")
	// A server that is blacklisted loses its flows.
	s.apply(state.SetServer{Fields: state.FieldFailedAt, Server: state.Server{FailedAt: present()}})
	c.say("no server is left")
	if got := c.hear(100 * time.Millisecond); got != "-" {
		t.Errorf("got %q", got)
	}
	s.quiet()
}

func TestNetFlowsAreBounded(t *testing.T) {
	s, at := newNetUDP(t, datagrams(t, loopback, called("a")))
	few := s.machine.View().Service("").Settings
	few.ConnMax = 3 // the accept loop of the other listener has one
	s.front.settings.Store(&few)
	newCaller(t, at).ask("x", "a x")
	newCaller(t, at).ask("x", "a x")
	newCaller(t, at).ask("x", "a x") // a flow ends for it
	if n := s.front.evicted.Load(); n != 1 {
		t.Errorf("%d flows ended for others, want 1", n)
	}
}

func TestNetUDPStandsBy(t *testing.T) {
	s, at := newNetUDP(t, datagrams(t, loopback, called("a")))
	c := newCaller(t, at)
	c.ask("x", "a x")
	s.engine.enterStandby()
	c.say("unheard")
	if got := c.hear(50 * time.Millisecond); got != "-" {
		t.Errorf("a standby answers %q", got)
	}
	// The receive loop asks for the role after it has read. It is done with one datagram when it
	// has taken the next.
	newCaller(t, at).say("next")
	for ln := range s.engine.listeners {
		if u, ok := ln.Listener.(*udpListener); ok {
			raw, _ := u.SyscallConn()
			eventually(t, "both datagrams are taken", func() bool { return !somethingWaitsAt(t, raw) })
		}
	}
	s.engine.activate()
	c.ask("x", "a x")
}
