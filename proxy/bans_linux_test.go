package proxy

import (
	"io"
	"net/netip"
	"testing"

	"pen/state"
)

func banOps(prefix string, until state.Time) []state.Op {
	return []state.Op{state.SetLevel{Level: 5}, state.SetBan{Prefix: netip.MustParsePrefix(prefix), Until: until}}
}

func TestBanAppliesToTheClientInAProxyHeader(t *testing.T) {
	withRelay(t, echoes, func(t *testing.T, r *relay) {
		const banned, other = "PROXY TCP6 2001:db8::1 ::1 4711 80\r\n", "PROXY TCP6 2001:db8:1::1 ::1 4711 80\r\n"
		r.trust("127.0.0.1")
		a, b := r.dial(), r.dial()
		io.WriteString(a, banned)
		io.WriteString(b, other)
		exchange(t, a, "hello")
		exchange(t, b, "hello")
		r.apply(banOps("2001:db8::/64", state.Forever)...)
		awaitReset(t, a)
		exchange(t, b, "hello")
		if isServed(t, "127.0.0.1", b.RemoteAddr().String(), banned+"hello") {
			t.Error("the banned client is served")
		}
		r.apply(banOps("2001:db8::/64", 0)...)
		if got := r.roundTrip(banned, "hello"); got != "hello" {
			t.Errorf("after the ban: got %q", got)
		}
	})
}

func TestBanEndsAFlow(t *testing.T) {
	s := newUnstartedProxy(t, Options{}, 0, datagrams(t, loopback, called("A")))
	s.set(state.OptProtocol, state.Int(int(state.UDP)))
	s.start()
	c := newCaller(t, s.Address(""))
	c.say("x")
	if got := c.hear(hangs); got != "A x" {
		t.Fatalf("got %q", got)
	}
	s.apply(banOps("127.0.0.1/32", state.Forever)...)
	eventually(t, "the flow is closed", func() bool { return s.frontend("").conns.Load() == 0 })
	c.say("x")
	eventually(t, "the next datagram is refused", func() bool { return s.Stats("").Refused["banned"] == 1 })
}
