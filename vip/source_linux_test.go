package vip

import (
	"net"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
)

// TestOwnConnectionsDoNotComeFromTheAddress: rented servers have a /32 and a router that is
// no neighbour by its address. There the kernel takes the first address of the interface,
// which is ours when the machine's own one is added again.
func TestOwnConnectionsDoNotComeFromTheAddress(t *testing.T) {
	l := newLab(t)
	a := l.host(11)
	cl := l.listen(vip4)
	eth0, own := a.link("eth0"), netip.MustParseAddr("10.9.0.11")
	must(t, a.nl.AddrDel(eth0, &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(own, 24))}))
	a.start("10.9.0.100/32 dev eth0")
	a.hold(1, 10*time.Second)
	a.until("held", held)
	must(t, a.nl.AddrAdd(eth0, &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(own, 32))}))
	must(t, a.nl.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Gw: here4.Addr().AsSlice(), Flags: int(netlink.FLAG_ONLINK)}))
	routes, err := a.nl.RouteGet(net.IPv4(192, 0, 2, 1))
	must(t, err)
	if got := routes[0].Src; !got.Equal(own.AsSlice()) {
		t.Errorf("connections come from %v, want %v", got, own)
	}
	// A route without a gateway takes any address that reaches the link.
	_, beside, err := net.ParseCIDR("198.51.100.0/24")
	must(t, err)
	must(t, a.nl.RouteAdd(&netlink.Route{LinkIndex: eth0.Attrs().Index, Dst: beside, Scope: netlink.SCOPE_LINK}))
	routes, err = a.nl.RouteGet(net.IPv4(198, 51, 100, 7))
	must(t, err)
	if got := routes[0].Src; !got.Equal(own.AsSlice()) {
		t.Errorf("connections without a gateway come from %v, want %v", got, own)
	}
	// The kernel still answers for it, however careful it is told to be.
	for _, ignore := range []string{"0", "1", "3"} {
		inThread(func() {
			must(t, setns(a))
			must(t, os.WriteFile("/proc/sys/net/ipv4/conf/eth0/arp_ignore", []byte(ignore), 0o644))
		})
		cl.answersAfter(t, a, vip4, time.Now())
	}
}
