package localports

import (
	"net/netip"
	"slices"
	"testing"

	"pen/internal/base/inet"
)

func TestRandomPortsAreFreeAndFollowNoOrder(t *testing.T) {
	var s Shared
	r, f := parsePortRange([2]string{"10000 13999"}), inet.Flow{Local: netip.MustParseAddrPort("10.0.0.10:0"), UDP: true}
	for port := range uint16(1000) {
		s.Hold(withPort(f, 10000+port))
	}
	draw := func() (port uint16) {
		s.ConnectAtRandom(r, f, func(p uint16) bool { port = p; return false })
		return port
	}
	steps := map[uint16]bool{}
	for range 100 {
		a, b := draw(), draw()
		if steps[b-a] = true; min(a, b) < 11000 {
			t.Fatalf("got the ports %d and %d, want free ones", a, b)
		}
	}
	if len(steps) < 50 {
		t.Errorf("got %d different steps between ports, want nearly 100", len(steps))
	}
	s.Restrict(r, []inet.Flow{f}, nil)
	if port := draw(); !slices.Contains(s.Reserved(), withPort(f, port)) {
		t.Errorf("got port %d, want a reserved one", port)
	}
}
