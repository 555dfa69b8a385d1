package vip

import (
	"errors"
	"fmt"
	"net/netip"
)

// route is a default route.
type route struct {
	Link    int
	Gateway netip.Addr
	Metric  int
}

// ErrNoGateway says that `auto` finds no router to ask.
var ErrNoGateway = errors.New("gateway auto: no default route on the interface of the address: name a router with the word gateway")

// selectGateway returns the gateway and its link: the configured address, or else the router of the
// best default route on a link with a virtual address.
func selectGateway(g Gateway, targets []target, links []link, routes []route) (on link, addr netip.Addr, err error) {
	var best *route
	for _, t := range targets {
		for _, l := range links {
			if l.Name != t.Link {
				continue
			}
			if g.Addr.IsValid() {
				if t.Addr.Is4() == g.Addr.Is4() || len(targets) == 1 {
					return l, g.Addr, nil
				}
				continue
			}
			for i := range routes {
				r := &routes[i]
				if r.Link == l.Index && r.Gateway.Is4() == t.Addr.Is4() && (best == nil || r.Metric < best.Metric) {
					best, on = r, l
				}
			}
		}
	}
	switch {
	case best != nil:
		return on, best.Gateway, nil
	case g.Addr.IsValid():
		return on, addr, fmt.Errorf("gateway %v: no interface to ask it on", g.Addr)
	}
	return on, addr, ErrNoGateway
}
