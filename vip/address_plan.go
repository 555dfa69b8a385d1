package vip

import (
	"net"
	"net/netip"
	"slices"
	"time"
)

// A link is an interface as the kernel describes it.
type link struct {
	Index    int
	Name     string
	MAC      net.HardwareAddr
	Ethernet bool
	Up       bool // administratively up
	Carrier  bool
	IPv6     ipv6State
	Router   bool // the interface forwards IPv6
	Forwards bool // the interface forwards IPv4
	Port     bool // the interface has a master device, such as a bridge or bond
}

// ready reports whether frames sent now can arrive.
func (l link) ready() bool { return l.Up && l.Carrier }

// A kernelAddr is an address that the kernel has.
type kernelAddr struct {
	Link      int
	Prefix    netip.Prefix
	Peer      netip.Addr // the other end of a point-to-point address, or zero
	Label     string
	Proto     uint8
	Scope     uint8
	Valid     uint32 // remaining lifetime in seconds, or the constant forever
	Preferred uint32
	Tentative bool // duplicate address detection is running, or has failed
}

// isSingle reports whether the address brings no real subnet: it is a /32 or /128, or its
// point-to-point peer is a loopback address.
func (k kernelAddr) isSingle() bool { return k.Prefix.IsSingleIP() || k.Peer.IsLoopback() }

const forever = ^uint32(0)

// A target is an address and the interface where it should be.
type target struct {
	Addr netip.Addr
	Link string

	index int // the interface's index when relocate last saw it; 0: not seen yet
}

// An addressSet is the configured addresses and the values derived from them. It is immutable.
type addressSet struct {
	addresses []Address
	targets   []target // the interface of each address
	addrs     []netip.Addr
}

// lacksSubnetAddress reports whether the interface has no non-virtual address whose subnet contains
// the address of vip. It is false if vip, the prefix as configured, is a /0, a single address or a
// link-local address.
func lacksSubnetAddress(vip netip.Prefix, on link, have []kernelAddr) bool {
	if vip.IsSingleIP() || vip.Bits() == 0 || vip.Addr().IsLinkLocalUnicast() {
		return false // no subnet to route, or a link-local one, which needs no route from pen
	}
	return !slices.ContainsFunc(have, func(k kernelAddr) bool {
		return k.Link == on.Index && !k.isOurs() && !k.Prefix.IsSingleIP() && k.Prefix.Contains(vip.Addr())
	})
}

// A plan is the changes that bring the kernel's addresses to the desired state.
type plan struct {
	Remove []kernelAddr // pen's addresses that are unwanted, duplicate, or of the wrong interface or form
	Add    []linkAddr   // wanted addresses that are missing from their interface
	Renew  []linkAddr   // present addresses whose lifetime needs renewal
	Lost   []target     // targets whose interface does not exist at the moment

	Deflected []linkAddr // IPv6 addresses that a draining node uses, but keeps off their interface
}

// A linkAddr is an address and the interface for it, which exists.
type linkAddr struct {
	Addr netip.Addr
	Link link
}

// makePlan compares the kernel's addresses with the targets. It never touches an address that pen
// has not added.
func makePlan(targets []target, links []link, have []kernelAddr, hold bool) plan {
	var p plan
	for _, t := range targets {
		i := slices.IndexFunc(links, func(l link) bool { return l.Name == t.Link })
		if i < 0 {
			p.Lost = append(p.Lost, t)
		}
		there := false
		for _, h := range have {
			switch {
			case h.Prefix.Addr() != t.Addr || !h.isOurs():
			case hold && !there && i >= 0 && h.Link == links[i].Index && h.isSingle():
				there = true
				if needsRenewal(h) {
					p.Renew = append(p.Renew, linkAddr{t.Addr, links[i]})
				}
			default:
				p.Remove = append(p.Remove, h)
			}
		}
		if hold && !there && i >= 0 {
			p.Add = append(p.Add, linkAddr{t.Addr, links[i]})
		}
	}
	return p
}

const (
	// lifetime is how long the kernel keeps an address that is not renewed.
	lifetime = 10 * time.Second
	// renewal is how old an address gets before it is renewed.
	renewal = 2 * time.Second
)

// needsRenewal reports whether the address's lifetime must be renewed. It uses the remaining
// lifetime that the kernel reports, so it needs no clock. An address that was made permanent needs
// renewal too.
func needsRenewal(k kernelAddr) bool {
	return k.Valid > uint32(lifetime/time.Second) || k.Valid <= uint32((lifetime-renewal)/time.Second)
}
