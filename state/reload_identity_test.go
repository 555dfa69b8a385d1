package state

import (
	"net/netip"
	"testing"
)

func TestServersAreRecognizedOnlyByAKnownAddress(t *testing.T) {
	for _, c := range []struct {
		name string
		ip   netip.Addr
		want int
	}{
		{"resolved", netip.MustParseAddr("10.0.0.1"), 0},
		{"unresolved", netip.Addr{}, None},
		{"unspecified", netip.IPv4Unspecified(), None},
	} {
		service := func(servers ...Server) *Service { return &Service{Servers: servers} }
		former := Server{Address: Address{"old.test", c.ip}, Port: 80}
		other := Server{Address: Address{"new.test", c.ip}, Port: 80}
		p := recognize(service(former), service(Server{}, other), service(former))
		if got := p.from(1); got != c.want {
			t.Errorf("%s: the line of new.test continues server %d, want %d", c.name, got, c.want)
		}
	}
}
