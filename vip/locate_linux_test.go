package vip

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
)

func TestLocateFindsContainers(t *testing.T) {
	a := newLab(t).host(11)
	must(t, a.nl.LinkAdd(&netlink.Bridge{Name: "containers"}))
	bridge, subnet := a.link("containers"), netip.MustParsePrefix("172.17.0.1/16")
	must(t, a.nl.LinkSetUp(bridge))
	must(t, a.nl.AddrAdd(bridge, &netlink.Addr{IPNet: ipNet(subnet)}))
	container, routed := netip.MustParseAddr("172.17.0.2"), netip.MustParsePrefix("192.0.2.1/32")
	must(t, a.nl.RouteAdd(&netlink.Route{Dst: ipNet(routed), Gw: container.AsSlice()}))
	var v VIP
	v.placements.Store(&[]placement{{index: a.link("eth0").Attrs().Index, ethernet: true}})
	inThread(func() {
		must(t, setns(a))
		own, behind, err := v.Locate([]netip.Addr{here4.Addr(), container, routed.Addr(), netip.MustParseAddr("2001:db8::1")})
		if err != nil || !slices.Contains(own, subnet) || !slices.Equal(behind, []netip.Addr{container}) {
			t.Errorf("got %v, %v and %v; want %v among the first, and only %v behind", own, behind, err, subnet, container)
		}
	})
}
