package vip

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"
)

// RemoveOrphanedRoutes finds pen's host routes, in any table, to addresses that no running process
// on this machine has. It removes the routes and the addresses, and returns the number of
// addresses. So it finds what a killed process has left even if the configuration file has changed
// since.
func RemoveOrphanedRoutes() (int, error) { return removeOrphanedRoutes(nil) }

// removeOrphanedRoutes is RemoveOrphanedRoutes, but also removes the addresses in own, which the
// caller has claimed, if they have a host route.
func removeOrphanedRoutes(own []netip.Addr) (gone int, err error) {
	for table, addresses := range listHostRoutes() {
		idle := withoutRunning(addresses)
		var orphans []netip.Addr
		for _, a := range addresses {
			if slices.Contains(idle, a) || slices.Contains(own, a.Prefix.Addr()) {
				orphans = append(orphans, a.Prefix.Addr())
			}
		}
		n, failed := removeRoutesAndAddresses(table, orphans)
		gone, err = gone+n, errors.Join(err, failed)
	}
	return gone, err
}

// listHostRoutes returns the destinations of pen's host routes, by table. They have our protocol
// number, and are in keptTable or have one of our metrics. The kernel filters by protocol, so a full
// BGP feed is not copied. Before Linux 4.20 the kernel cannot filter, and the result is empty.
func listHostRoutes() map[int][]Address {
	s := strictSocket()
	if s == nil {
		return nil
	}
	defer s.Close()
	all := map[int][]Address{}
	for _, family := range []uint8{unix.AF_INET, unix.AF_INET6} {
		messages, _, _ := dump(func() *nl.NetlinkRequest { // errors are ignored: the kernel may lack IPv6
			req := nl.NewNetlinkRequest(unix.RTM_GETROUTE, unix.NLM_F_DUMP)
			req.Sockets = map[int]*nl.SocketHandle{unix.NETLINK_ROUTE: s}
			req.AddData(&nl.RtMsg{Family: family, Protocol: proto})
			return req
		}, unix.RTM_NEWROUTE)
		for _, m := range ofFamily(family, messages) {
			head, attributes := nl.DeserializeRtMsg(m), m[unix.SizeofRtMsg:]
			to, _ := netip.AddrFromSlice(attribute(attributes, unix.RTA_DST))
			prefix, number := netip.PrefixFrom(to, int(head.Dst_len)), attribute(attributes, unix.RTA_TABLE)
			if !prefix.IsSingleIP() || len(number) != 4 {
				continue
			}
			if table := int(binary.NativeEndian.Uint32(number)); table == keptTable || isOurMetric(attribute(attributes, unix.RTA_PRIORITY)) {
				all[table] = append(all[table], Address{Prefix: prefix})
			}
		}
	}
	return all
}

// isOurMetric reports whether a route's metric is one that Route.metric gives in the first eight
// million terms. That tells our routes from those of keepalived 2.0, which has the same protocol
// number.
func isOurMetric(value []byte) bool {
	return len(value) == 4 && maxMetric-binary.NativeEndian.Uint32(value) < maxMetric/2
}

// removeLeftAddresses removes addrs with their routes, and all orphaned routes.
func removeLeftAddresses(table int, addrs []netip.Addr) (int, error) {
	orphans, orphansErr := removeOrphanedRoutes(addrs)
	gone, err := removeRoutesAndAddresses(table, addrs)
	return orphans + gone, errors.Join(orphansErr, err)
}
