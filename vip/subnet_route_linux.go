package vip

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// subnetMetric returns the metric of the route to the subnet of the virtual address from. It is high,
// so that routes with the usual metrics win. It depends on the address's host bits, so that two
// clusters on one machine do not replace or delete each other's route.
func subnetMetric(from netip.Addr, subnet netip.Prefix) uint32 {
	const base, maxHostBits = 10000, 24
	bytes := from.As16()
	hostBits := min(from.BitLen()-subnet.Bits(), maxHostBits)
	return base + binary.BigEndian.Uint32(bytes[12:])&(1<<hostBits-1)
}

// A subnet is an interface's subnet in which the interface has only virtual addresses, and so needs a
// route from addSubnetRoute.
type subnet struct {
	link   int
	prefix netip.Prefix
}

// addSubnetRoute adds the route implied by the address's prefix length if the interface has no
// non-virtual address in that subnet. Without the route, replies to clients there would go to a
// router, or nowhere. The kernel removes an IPv4 route with the address; an IPv6 route expires like
// the address unless renewed.
func (v *VIP) addSubnetRoute(to linkAddr, have []kernelAddr) error {
	for _, a := range v.set.Load().addresses {
		if a.Prefix.Addr() != to.Addr || !lacksSubnetAddress(a.Prefix, to.Link, have) {
			continue
		}
		s := subnet{to.Link.Index, a.Prefix.Masked()}
		if from, there := v.subnetRoutes[s]; there && from != to.Addr {
			return nil // the subnet's route was already added for another virtual address
		}
		if err := subnetRoute(unix.RTM_NEWROUTE, unix.NLM_F_CREATE|unix.NLM_F_REPLACE, s, to.Addr); err != nil {
			return fmt.Errorf("add a route to %v on %s: %w", s.prefix, to.Link.Name, err)
		}
		v.subnetRoutes[s] = to.Addr
	}
	return nil
}

// keepSubnetRoute is addSubnetRoute with a warning for an error.
func (v *VIP) keepSubnetRoute(to linkAddr, have []kernelAddr) {
	// While a draining node routes an IPv4 virtual address to the holder (see Deflect), the address has
	// no route in the local table. The kernel then refuses to renew a route with that source, but
	// keeps it, so the error is harmless.
	if err := v.addSubnetRoute(to, have); err != nil && (to.Addr.Is6() || v.deflection.stage.Load() == nil) {
		v.log.Warn("clients in the subnet of the address may get no answers", "vip", to.Addr, "err", err)
	}
}

// removeSubnetRoutes removes our subnet routes after the addresses have been removed.
func (v *VIP) removeSubnetRoutes() {
	for s, from := range v.subnetRoutes {
		if from.Is6() {
			_ = subnetRoute(unix.RTM_DELROUTE, 0, s, from) // on failure the route expires
		}
	}
	clear(v.subnetRoutes)
}

func subnetRoute(what, flags int, s subnet, from netip.Addr) error {
	req := nl.NewNetlinkRequest(what, flags|unix.NLM_F_ACK)
	head := nl.NewRtMsg()
	head.Family, head.Protocol, head.Dst_len = unix.AF_INET, proto, uint8(s.prefix.Bits())
	head.Scope = unix.RT_SCOPE_LINK
	if from.Is6() {
		head.Family = unix.AF_INET6
		head.Scope = unix.RT_SCOPE_UNIVERSE
	}
	req.AddData(head)
	req.AddData(nl.NewRtAttr(unix.RTA_DST, s.prefix.Addr().AsSlice()))
	req.AddData(nl.NewRtAttr(unix.RTA_OIF, nl.Uint32Attr(uint32(s.link))))
	req.AddData(nl.NewRtAttr(unix.RTA_PRIORITY, nl.Uint32Attr(subnetMetric(from, s.prefix))))
	if from.Is4() {
		// The kernel removes routes whose preferred source has gone.
		req.AddData(nl.NewRtAttr(unix.RTA_PREFSRC, from.AsSlice()))
	} else if what == unix.RTM_NEWROUTE {
		req.AddData(nl.NewRtAttr(unix.RTA_EXPIRES, nl.Uint32Attr(uint32(lifetime/time.Second))))
	}
	_, err := req.Execute(unix.NETLINK_ROUTE, 0)
	if what == unix.RTM_DELROUTE && errors.Is(err, unix.ESRCH) {
		return nil
	}
	return err
}
