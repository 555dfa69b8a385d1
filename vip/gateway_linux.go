package vip

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/vishvananda/netlink"

	"pen/internal/neigh"
)

// CheckGateway says why there is nobody to ask on this machine as it is now: no
// default route leads through an interface of the addresses. Nothing is asked.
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
	_, _, err = gatewayOf(g, targets, links, routes)
	return err
}

// askGateway asks the gateway, when it is time: everybody at first, then the machine
// that has answered.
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
	_ = l.send(neigh.Request(n.gatewayLink.MAC, askFrom(n.gatewayLink, n.kernelAddrs, ask), ask, at)) // what is not sent is not answered
}

// readRoutes lists the default routes, and those others that lead over a router.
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

// maxRoutes bounds what is looked at where a router has the routes of the world.
const maxRoutes = 64
