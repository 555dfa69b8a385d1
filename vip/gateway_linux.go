package vip

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"pen/internal/host/neigh"
)

// CheckGateway returns an error if `gateway auto` would find no router: no default route uses an
// interface of the virtual addresses. It sends no packets.
func CheckGateway(cfg Config, g Gateway) error {
	if g.None || g.Addr.IsValid() {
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
	_, _, err = selectGateway(g, targets, links, routes)
	return err
}

// askGateway sends a request to the gateway if one is due: by broadcast at first, then by unicast
// to the MAC that replied.
func (n *NetworkWatch) askGateway(e ProbeTasks, now time.Time) {
	n.mu.Lock()
	if !e.Gateway || !n.gatewayAddr.IsValid() {
		n.replies, n.gatewayMAC = gatewayReplies{}, nil
		n.mu.Unlock()
		return
	}
	if now.Before(n.replies.nextRequest().Add(-gatewayRetry / 10)) {
		n.mu.Unlock()
		return
	}
	if n.replies.next(now) {
		n.gatewayMAC = nil
		if n.noRouter {
			n.neighbours.next()
			n.gatewayAddr = n.neighbours.current()
		}
	}
	ask, at := n.gatewayAddr, n.gatewayMAC
	n.mu.Unlock()
	l := n.sockets[n.gatewayLink.Name]
	if l == nil {
		return
	}
	if !ask.Is4() {
		at = nil
	}
	_ = l.send(neigh.Request(n.gatewayLink.MAC, senderAddr(n.gatewayLink, n.kernelAddrs, ask), ask, at)) // a send error counts as a missing reply
}

// readRoutes returns the default routes and, separately, the other routes that have a gateway.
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
			hops := []*netlink.NexthopInfo{{LinkIndex: r.LinkIndex, Gw: r.Gw}}
			if len(r.MultiPath) > 0 {
				hops = r.MultiPath
			}
			for _, h := range hops {
				if gw, ok := netip.AddrFromSlice(h.Gw); ok && len(*to) < maxRoutes {
					*to = append(*to, route{h.LinkIndex, gw.Unmap(), r.Priority})
				}
			}
		}
	}
	return all, others, nil
}

// maxRoutes bounds the routes considered on a machine with a full Internet routing table.
const maxRoutes = 64
