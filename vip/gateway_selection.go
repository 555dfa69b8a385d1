package vip

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
)

// route is a kernel route that has a gateway.
type route struct {
	Link    int
	Gateway netip.Addr
	Metric  int
	IPv4    bool // the route is for IPv4 destinations; its Gateway may be an IPv6 address all the same
}

// ErrNoGateway says that `auto` finds no router to ask.
var ErrNoGateway = errors.New("gateway auto: no default route on the interface of the address: name a router with `gateway ADDR`")

// linkOfGateway returns the link on which to ask a named gateway. It is the link of a virtual address:
// preferably a link with the gateway's subnet, or else one whose virtual address has the gateway's
// family. With a single virtual address, the family does not matter.
func linkOfGateway(named netip.Addr, set *addressSet, links []link, have []kernelAddr) (on link, err error) {
	for _, t := range set.targets {
		i := slices.IndexFunc(links, func(l link) bool { return l.Name == t.Link })
		if i < 0 {
			continue
		}
		own := slices.ContainsFunc(have, func(k kernelAddr) bool {
			return k.Link == links[i].Index && k.Prefix.Contains(named)
		})
		virtual := slices.ContainsFunc(set.addresses, func(a Address) bool {
			return a.Prefix.Addr() == t.Addr && a.Prefix.Contains(named)
		})
		if virtual || (own && !named.IsLinkLocalUnicast()) {
			return links[i], nil
		}
		if on.Name == "" && (t.Addr.Is4() == named.Is4() || len(set.targets) == 1) {
			on = links[i]
		}
	}
	if on.Name == "" {
		return on, fmt.Errorf("gateway %v: no interface to ask it on", named)
	}
	return on, nil
}

// gatewayLinks is GatewayLinks for the given state of the kernel.
func gatewayLinks(g Gateway, set *addressSet, links []link, have []kernelAddr, routes []route) (names []string) {
	if g.None || len(set.targets) == 0 {
		return nil
	}
	if len(g.Addrs) == 0 {
		on, _, err := defaultGateway(set.targets, links, routes)
		if err != nil {
			return []string{set.targets[0].Link}
		}
		return []string{on.Name}
	}
	for _, named := range g.Addrs {
		if on, err := linkOfGateway(named, set, links, have); err == nil {
			names = append(names, on.Name)
		}
	}
	return names
}

// defaultGateway returns the router and the link of the default route with the lowest metric, among
// those whose link has a virtual address of the route's family.
func defaultGateway(targets []target, links []link, routes []route) (on link, addr netip.Addr, err error) {
	var best *route
	for _, t := range targets {
		for _, l := range links {
			if l.Name != t.Link {
				continue
			}
			for i := range routes {
				r := &routes[i]
				if r.Link == l.Index && r.IPv4 == t.Addr.Is4() && (best == nil || r.Metric < best.Metric) {
					best, on = r, l
				}
			}
		}
	}
	if best != nil {
		return on, best.Gateway, nil
	}
	return on, addr, ErrNoGateway
}
