package proxy

import (
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// callFrom is a caller from another address of this machine.
func (s *testProxy) callFrom(host string) caller {
	s.t.Helper()
	c, err := net.DialUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(host), 0)), net.UDPAddrFromAddrPort(netip.MustParseAddrPort(s.Address(""))))
	if err != nil {
		s.t.Fatal(err)
	}
	s.t.Cleanup(func() { c.Close() })
	return caller{s.t, c}
}

// who asks and returns the name of the server that answers.
func (c caller) who() string {
	c.t.Helper()
	c.say("x")
	name, _, _ := strings.Cut(c.hear(5*time.Second), " ")
	return name
}

// An operator's states count for flows as for kept HTTP connections.
func TestOperatorStatesCountForFlows(t *testing.T) {
	s := newUDP(t, Options{}, 0, datagrams(t, loopback, called("a")), datagrams(t, loopback, called("b")))
	s.apply(state.SetLevel{Level: 3})
	flow := s.callFrom("127.0.0.1")
	had := flow.who()
	i, other := map[string]int{"a": 0, "b": 1}[had], map[string]string{"a": "b", "b": "a"}[had]
	for _, c := range []struct {
		state      state.ServerState
		back, news string // who has been there gets, and who has not
	}{{state.Drain, had, other}, {state.Ready, had, ""}, {state.Leave, other, other}, {state.Ready, other, ""}, {state.Maint, other, other}} {
		s.apply(state.SetServer{Index: i, Fields: state.FieldState, Server: state.Server{State: c.state}})
		if got := flow.who(); got != c.back {
			t.Errorf("%v: a flow gets %s, want %s", c.state, got, c.back)
		}
		if got := s.callFrom("127.0.0.1").who(); got != c.back {
			t.Errorf("%v: a client that knows a server gets %s, want %s", c.state, got, c.back)
		}
		for n := range 4 {
			host := netip.AddrFrom4([4]byte{127, 0, 1 + byte(c.state), byte(n + 1)}).String()
			if got := s.callFrom(host).who(); c.news != "" && got != c.news {
				t.Errorf("%v: a new client gets %s, want %s", c.state, got, c.news)
			}
		}
	}
}
