package vip

import (
	"net/netip"
	"slices"
	"testing"
)

func TestOnWhichInterfacesGatewaysAreAsked(t *testing.T) {
	inner, outer := netip.MustParseAddr("10.0.1.1"), netip.MustParseAddr("10.0.0.1")
	links := []link{{Index: 2, Name: "eth0"}, {Index: 3, Name: "eth1"}}
	addresses := []Address{{Prefix: netip.MustParsePrefix("10.0.1.10/24")}, {Prefix: netip.MustParsePrefix("10.0.0.10/24")}}
	set := newAddressSet(addresses, []target{
		{Addr: addresses[0].Prefix.Addr(), Link: "eth1"},
		{Addr: addresses[1].Prefix.Addr(), Link: "eth0"},
	})
	outwards := []route{{Link: 2, Gateway: outer, IPv4: true}}
	for _, c := range []struct {
		name    string
		gateway Gateway
		routes  []route
		want    []string
	}{
		{"the default router", Gateway{}, outwards, []string{"eth0"}},
		{"a neighbour", Gateway{}, nil, []string{"eth1"}},
		{"a named gateway", Gateway{Addrs: []netip.Addr{inner}}, outwards, []string{"eth1"}},
		{"one on each network", Gateway{Addrs: []netip.Addr{inner, outer}}, nil, []string{"eth1", "eth0"}},
		{"none", Gateway{None: true}, outwards, nil},
	} {
		if got := gatewayLinks(c.gateway, set, links, nil, c.routes); !slices.Equal(got, c.want) {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
