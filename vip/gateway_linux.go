package vip

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"pen/internal/host/neigh"
)

// CheckGateway returns an error if `gateway auto` would find no router: no default route uses an
// interface of the virtual addresses. It sends no packets.
func CheckGateway(cfg Config, g Gateway) error {
	if g.None || len(g.Addrs) > 0 {
		return nil
	}
	links, have, err := readKernel()
	if err != nil {
		return err
	}
	targets, err := resolve(cfg.Addresses, links, have)
	if err != nil {
		return err
	}
	routes, _, err := readRoutes()
	if err != nil {
		return fmt.Errorf("gateway auto: %w", err)
	}
	_, _, err = defaultGateway(targets, links, routes)
	return err
}

// GatewayLinks returns the name of the interface on which each gateway of g is asked; none with
// Gateway.None. If `gateway auto` finds no router, that is the interface on which neighbours are asked.
// It sends no packets.
func GatewayLinks(cfg Config, g Gateway) ([]string, error) {
	links, have, err := readKernel()
	if err != nil {
		return nil, err
	}
	targets, _ := resolve(cfg.Addresses, links, have) // Check reports the missing interfaces
	routes, _, err := readRoutes()
	if err != nil {
		return nil, err
	}
	return gatewayLinks(g, newAddressSet(cfg.Addresses, targets), links, have, routes), nil
}

// askGateway sends a request to the gateway if one is due. An ARP request goes by unicast to the MAC
// that replied, and by broadcast at first and after a loss. It returns when to call it again at the
// latest.
func (n *NetworkWatch) askGateway(e ProbeTasks, now time.Time) (due time.Time) {
	n.mu.Lock()
	if !e.Gateway {
		n.replies = gatewayReplies{}
		n.gatewayMAC = nil
	}
	if !e.Gateway || !n.gatewayAddr.IsValid() {
		n.mu.Unlock()
		return now.Add(time.Hour)
	}
	if due = n.replies.nextRequest(e.Hurry); now.Before(due) {
		n.mu.Unlock()
		return due
	}
	ask := []netip.Addr{n.gatewayAddr}
	if n.replies.next(now) {
		n.gatewayMAC = nil
		switch {
		case n.noRouter:
			n.neighbours.next()
			ask[0] = n.neighbours.current()
		case len(n.gateway.Addrs) > 1:
			ask = n.gateway.afterLoss(n.gatewayAddr, n.replies.unanswered)
		}
		n.gatewayAddr = ask[0]
	}
	for range ask {
		n.replies.countPacket(now)
	}
	at, due := n.gatewayMAC, n.replies.nextRequest(e.Hurry)
	n.mu.Unlock()
	for _, addr := range ask {
		n.sendGatewayRequest(addr, at)
	}
	return due
}

// silentAfter is the number of unanswered requests in a row from which GatewayProblem reports that the
// gateway does not answer. That many requests take about two seconds.
const silentAfter = 12

// GatewayProblem says why the gateway does not show that this node is connected: it cannot be
// determined, or it has left silentAfter requests in a row unanswered. Otherwise the result is empty,
// as it is if no gateway is asked or if neighbours are asked for lack of a router.
func (n *NetworkWatch) GatewayProblem() string {
	asked := n.Result().Asked
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case !n.tasks.Gateway || n.gateway.None || n.noRouter || n.ownLinks == nil:
		return ""
	case !n.gatewayAddr.IsValid():
		return n.noGatewayReason
	case n.replies.unanswered >= silentAfter:
		return fmt.Sprintf("no answer from %s on %s", asked, n.gatewayLink.Name)
	}
	return ""
}

// sendGatewayRequest sends an ARP request or neighbour solicitation for addr. An ARP request goes to
// the MAC at, or by broadcast if at is nil. A solicitation goes by multicast.
func (n *NetworkWatch) sendGatewayRequest(addr netip.Addr, at net.HardwareAddr) {
	on := n.gatewayLink
	if len(n.gateway.Addrs) > 1 { // the gateways may be on different links
		on, _ = linkOfGateway(addr, n.set.Load(), n.links, n.kernelAddrs)
	}
	l := n.sockets[on.Name]
	if l == nil {
		return
	}
	if !addr.Is4() {
		at = nil
	}
	_ = l.send(neigh.Request(on.MAC, senderAddr(on, n.kernelAddrs, addr), addr, at)) // a send error counts as a missing reply
}

// currentGateway returns the gateway to ask and its link. Of several named gateways it prefers the
// one that was asked or has replied last. It is called with mu held.
func (n *NetworkWatch) currentGateway(routes []route) (on link, addr netip.Addr, err error) {
	named := n.gateway.Addrs
	if i := slices.Index(named, n.gatewayAddr); i > 0 {
		named = slices.Concat(named[i:], named[:i])
	}
	if len(named) == 0 {
		return defaultGateway(n.set.Load().targets, n.links, routes)
	}
	for _, a := range named {
		if on, err = linkOfGateway(a, n.set.Load(), n.links, n.kernelAddrs); err == nil {
			return on, a, nil
		}
	}
	return on, addr, err
}

// readRoutes returns the main table's routes that have a gateway: the default routes in all, and the
// rest in others, at most maxRoutes of each. Any route whose prefix begins at the zero address counts
// as a default route.
func readRoutes() (all, others []route, err error) {
	for _, family := range []int{netlink.FAMILY_V4, netlink.FAMILY_V6} {
		found, err := dumpParsed(func() ([]netlink.Route, error) { return netlink.RouteList(nil, family) })
		if err != nil {
			return nil, nil, fmt.Errorf("list routes: %w", err)
		}
		for _, r := range found {
			to := &all
			if r.Dst != nil && !r.Dst.IP.IsUnspecified() {
				to = &others
			}
			hops := []*netlink.NexthopInfo{{LinkIndex: r.LinkIndex, Gw: r.Gw, Via: r.Via}}
			if len(r.MultiPath) > 0 {
				hops = r.MultiPath
			}
			for _, h := range hops {
				if gw, ok := nextHop(h); ok && len(*to) < maxRoutes {
					*to = append(*to, route{Link: h.LinkIndex, Gateway: gw, Metric: r.Priority, IPv4: family == netlink.FAMILY_V4})
				}
			}
		}
	}
	return all, others, nil
}

// nextHop returns the router of one path of a route. The kernel reports the IPv6 router of an IPv4 route
// (`via inet6`, RFC 8950) in an attribute of its own.
func nextHop(h *netlink.NexthopInfo) (netip.Addr, bool) {
	ip := h.Gw
	if via, ok := h.Via.(*netlink.Via); ok {
		ip = via.Addr
	}
	addr, ok := netip.AddrFromSlice(ip)
	return addr.Unmap(), ok
}

// maxRoutes bounds the routes considered on a machine with a full Internet routing table.
const maxRoutes = 64
