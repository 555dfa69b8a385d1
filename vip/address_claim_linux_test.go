package vip

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// canClaim reports whether another process on the host could have all of addrs.
func (h *host) canClaim(addrs ...netip.Addr) (ok bool) {
	h.inside(func() {
		c := addressClaims{}
		defer c.keepOnly(nil)
		ok = c.add(addrs) == nil
	})
	return ok
}

func TestClaimsFollowTheAddresses(t *testing.T) {
	a := newLab(t).host(11)
	a.start("10.9.0.100/24")
	if a.canClaim(vip4) {
		t.Error("another process can have the address of a standby")
	}
	other := addressClaims{}
	defer other.keepOnly(nil)
	a.inside(func() { must(t, other.add([]netip.Addr{vip4b})) })
	w := a.ask(line{Do: "addresses", Vips: []string{"fd00:9::100/64", vip4b.String() + "/24"}})
	if want := "vip " + vip4b.String() + ": another running pen"; !strings.HasPrefix(w.Err, want) {
		t.Errorf("got %q, want %q", w.Err, want)
	}
	if a.canClaim(vip4) || !a.canClaim(vip6) {
		t.Error("a refused change has changed the claims")
	}
	if w := a.ask(line{Do: "addresses", Vips: []string{"fd00:9::100/64"}}); w.Err != "" {
		t.Fatal(w.Err)
	}
	eventually(t, "the claim to move", func() bool { return a.canClaim(vip4) && !a.canClaim(vip6) })
}

// systemd runs --release after a start that was refused because of this very address.
func TestRemoveLeftoversSparesARunningProcess(t *testing.T) {
	a := newLab(t).host(11)
	a.start("10.9.0.100/24")
	a.holdLong(1, held)
	a.inside(func() {
		if gone, err := RemoveLeftovers(line{Name: "other", Vips: []string{"10.9.0.100/24"}}.config()); gone != 0 || err != nil {
			t.Errorf("removed %d addresses, %v", gone, err)
		}
	})
	a.wantTables("pen_lab")
}

func TestClustersHaveTheirOwnSubnetRoutes(t *testing.T) {
	a := newLab(t).host(11)
	link := a.link("eth0").Attrs().Index
	s := subnet{link, netip.MustParsePrefix("fd88::/64")}
	first, second := netip.MustParseAddr("fd88::10"), netip.MustParseAddr("fd88::20")
	a.inside(func() {
		for _, from := range []netip.Addr{first, second} {
			must(t, subnetRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, s, from))
		}
		must(t, subnetRoute(unix.RTM_DELROUTE, 0, s, first))
	})
	left, err := a.nl.RouteListFiltered(netlink.FAMILY_V6, &netlink.Route{Protocol: proto}, netlink.RT_FILTER_PROTOCOL)
	if err != nil || len(left) != 1 {
		t.Errorf("routes %v, %v, want that of %v", left, err, second)
	}
}
