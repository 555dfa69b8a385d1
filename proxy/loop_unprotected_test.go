package proxy

import (
	"net/netip"
	"slices"
	"testing"

	"pen/internal/base/inet"
)

// A node without the kernel path challenges no peer, and only passes the sockets on.
func TestLostSocketsDoNotPileUp(t *testing.T) {
	var u unprotected
	var published []string
	table := &survivalTable{peers: &Survival{Publish: func(key string, _ []byte) { published = append(published, key) }}}
	for _, client := range []string{"192.0.2.1:1000", "192.0.2.2:1000"} {
		flow := inet.Flow{Local: netip.MustParseAddrPort("192.0.2.10:80"), Remote: netip.MustParseAddrPort(client)}
		for _, mirrored := range [][]inet.Flow{{flow}, nil} { // after another holder, and after itself
			published = nil
			u.inherit(table, mirrored)
			if want := []string{recordKey(kindUnprotected, flow)}; !slices.Equal(published, want) {
				t.Errorf("inheriting %v publishes %q, want %q", mirrored, published, want)
			}
		}
	}
}
