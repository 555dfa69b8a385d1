package vip

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// HasDefaultRoute reports whether any routing table has a default route, for IPv6 if ipv6 is set and
// otherwise for IPv4. Any unicast route whose prefix begins at the zero address counts, such as
// 0.0.0.0/1. A route that rejects or discards packets does not.
func HasDefaultRoute(ipv6 bool) (found bool, err error) {
	family := netlink.FAMILY_V4
	if ipv6 {
		family = netlink.FAMILY_V6
	}
	filter := &netlink.Route{Table: unix.RT_TABLE_UNSPEC, Type: unix.RTN_UNICAST}
	err = netlink.RouteListFilteredIter(family, filter, netlink.RT_FILTER_TABLE|netlink.RT_FILTER_TYPE, func(r netlink.Route) bool {
		found = found || r.Dst == nil || r.Dst.IP.IsUnspecified()
		return !found
	})
	if err != nil && !found {
		return false, fmt.Errorf("list routes: %w", err)
	}
	return found, nil
}

// IsDefaultRouter reports whether a default route of the main table leads through addr.
func IsDefaultRouter(addr netip.Addr) (bool, error) {
	defaults, _, err := readRoutes()
	if err != nil {
		return false, err
	}
	return slices.ContainsFunc(defaults, func(r route) bool { return r.Gateway == addr }), nil
}
