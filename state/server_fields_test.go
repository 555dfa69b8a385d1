package state

import (
	"net/netip"
	"testing"
)

func TestOnlyAnotherEndpointEndsAServersExclusion(t *testing.T) {
	ip := netip.MustParseAddr("10.0.0.1")
	www, socket := Address{"www.test", ip}, Address{Host: "/run/a.sock"}
	for _, c := range []struct {
		name     string
		from, to Address
		port     uint16
		stays    bool
	}{
		{"another name for the address", www, Address{"web.test", ip}, 80, true},
		{"the same socket", socket, socket, 80, true},
		{"another address", www, Address{"www.test", ip.Next()}, 80, false},
		{"another port", www, www, 81, false},
		{"another socket", socket, Address{Host: "/run/b.sock"}, 80, false},
		{"from a socket to a name", socket, Address{Host: "www.test"}, 80, false},
		{"from a name to a socket", Address{Host: "www.test"}, socket, 80, false},
	} {
		s := Server{Address: c.from, Port: 80, FailedAt: 1000, OutUntil: 2000}
		want := Server{Address: c.to, Port: c.port}
		if c.stays {
			want.FailedAt = s.FailedAt
			want.OutUntil = s.OutUntil
		}
		s.setAddress(c.to, c.port)
		if s != want {
			t.Errorf("%s: got %+v, want %+v", c.name, s, want)
		}
	}
}
