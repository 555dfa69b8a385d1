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
var ErrNoGateway = errors.New("gateway auto: no default route on the interface of the address: name a router with `gateway ADDR`")

// selectGateway returns the gateway and its link: named if it is valid, or else the router of the
// best default route on a link with a virtual address.
func selectGateway(named netip.Addr, targets []target, links []link, routes []route) (on link, addr netip.Addr, err error) {
	var best *route
	for _, t := range targets {
		for _, l := range links {
			if l.Name != t.Link {
				continue
			}
			if named.IsValid() {
				if t.Addr.Is4() == named.Is4() || len(targets) == 1 {
					return l, named, nil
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
	case named.IsValid():
		return on, addr, fmt.Errorf("gateway %v: no interface to ask it on", named)
	}
	return on, addr, ErrNoGateway
}
