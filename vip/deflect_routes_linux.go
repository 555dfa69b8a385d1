package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

const (
	// keptMark is the bit of the packet mark that selects keptTable. It is set just before the
	// routing decision, and cleared before the host's input rules.
	keptMark = 0x80
	// keptTable is the routing table with a draining node's local routes: "pen" in ASCII.
	keptTable = 0x70656e
)

func hostNet(a netip.Addr) *net.IPNet {
	return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(a.BitLen(), a.BitLen())}
}

// anyPriority, as the priority of a routing rule that is to be deleted, matches any priority.
const anyPriority = -1

func markedRule(a netip.Addr, priority int) *netlink.Rule {
	r := netlink.NewRule()
	r.Priority, r.Dst, r.Mark, r.Mask, r.Table = priority, hostNet(a), keptMark, new(uint32(keptMark)), keptTable
	// Label the rule as the kernel's, because systemd-networkd deletes any other rule that it has not
	// made.
	r.Protocol = unix.RTPROT_KERNEL
	return r
}

func localRoute(p placement, table int, by netlink.RouteProtocol) *netlink.Route {
	return &netlink.Route{
		Type:      unix.RTN_LOCAL,
		Scope:     unix.RT_SCOPE_HOST,
		Dst:       hostNet(p.addr),
		LinkIndex: p.index,
		Table:     table,
		Protocol:  by,
	}
}

// unless returns nil if err is the given errno, and otherwise err.
func unless(harmless unix.Errno, err error) error {
	if errors.Is(err, harmless) {
		return nil
	}
	return err
}

// putMarkedRule keeps the address's policy routing rule just ahead of other programs' rules. The
// kernel gives a rule that is added without a priority the number one below the first rule's. So a
// low number for ours would leave no room for such rules, and reverse their order.
func putMarkedRule(a netip.Addr) error {
	rules, err := dumpParsed(func() ([]netlink.Rule, error) { return netlink.RuleList(nl.GetIPFamily(a.AsSlice())) })
	if err != nil {
		return err
	}
	const mainPriority = 32766
	is, want := 0, mainPriority-1
	for _, r := range rules {
		switch {
		case r.Table != keptTable && r.Table != unix.RT_TABLE_LOCAL && r.Priority > 0:
			want = min(want, max(r.Priority-1, 1))
		case r.Table == keptTable && r.Dst != nil && r.Dst.IP.Equal(a.AsSlice()):
			is = r.Priority
		}
	}
	if is != 0 && is <= want {
		return nil
	}
	if err := unless(unix.EEXIST, netlink.RuleAdd(markedRule(a, want))); err != nil || is == 0 {
		return err
	}
	return unless(unix.ENOENT, netlink.RuleDel(markedRule(a, is)))
}

// putMarkedRoute makes sure that packets for the address that carry keptMark are delivered locally.
func putMarkedRoute(p placement) error {
	err := putMarkedRule(p.addr)
	if err == nil {
		err = unless(unix.EEXIST, netlink.RouteAdd(localRoute(p, keptTable, proto)))
	}
	if err != nil {
		removeMarkedRoute(p.addr)
		return fmt.Errorf("add a routing rule for %v: %w", p.addr, err)
	}
	return nil
}

// removeMarkedRoute undoes putMarkedRoute. What it fails to remove has no effect on packets without
// keptMark.
func removeMarkedRoute(a netip.Addr) {
	_ = netlink.RouteDel(localRoute(placement{addr: a}, keptTable, proto))
	for range 2 { // an address has two routing rules while putMarkedRule changes the priority
		_ = netlink.RuleDel(markedRule(a, anyPriority))
	}
}

// removeLocalRoute deletes the route that the kernel has made for an IPv4 address. Sockets can still
// send from the address, and the holder's packets no longer have a martian source.
func removeLocalRoute(p placement) (removed bool, err error) {
	if p.addr.Is6() {
		return false, nil // an IPv6 address leaves its interface instead, see planAddresses
	}
	err = netlink.RouteDel(localRoute(p, unix.RT_TABLE_LOCAL, unix.RTPROT_KERNEL))
	if unless(unix.ESRCH, err) != nil {
		return false, fmt.Errorf("delete the local route to %v: %w", p.addr, err)
	}
	return err == nil, nil
}

// restoreLocalRoute undoes removeLocalRoute. The route equals the kernel's, so the kernel removes
// it with the address.
func restoreLocalRoute(p placement) error {
	r := localRoute(p, unix.RT_TABLE_LOCAL, unix.RTPROT_KERNEL)
	r.Src = p.addr.AsSlice()
	return unless(unix.EEXIST, netlink.RouteAdd(r))
}
