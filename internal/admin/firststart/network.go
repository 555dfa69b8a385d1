package firststart

import (
	"net"
	"net/netip"
	"slices"

	"pen/internal/config"
)

// network is one that this machine is in.
type network struct {
	link   string
	prefix netip.Prefix // with this machine's address
}

// networks returns this machine's subnets that can hold other machines. If there are none, the user
// has to type full addresses.
func networks() (all []network) {
	links, _ := net.Interfaces()
	for _, l := range links {
		if l.Flags&net.FlagUp == 0 || l.Flags&net.FlagLoopback != 0 {
			continue
		}
		addrs, _ := l.Addrs()
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil && !p.Addr().IsLinkLocalUnicast() && !p.IsSingleIP() {
				all = append(all, network{l.Name, p})
			}
		}
	}
	return all
}

// networkOf is the first network of this machine that has one of the nodes in it.
func (d *dialog) networkOf(peers ...config.Peer) *network {
	for _, p := range peers {
		if i := slices.IndexFunc(d.networks, func(n network) bool { return n.prefix.Contains(p.Addr.Addr()) }); i >= 0 {
			return &d.networks[i]
		}
	}
	return nil
}

// isOwn reports whether a is an address of this machine.
func (d *dialog) isOwn(a netip.Addr) bool {
	return slices.ContainsFunc(d.networks, func(n network) bool { return n.prefix.Addr() == a })
}
