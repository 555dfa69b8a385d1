package vip

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// A link is an interface as the kernel describes it.
type link struct {
	Index    int
	Name     string
	MAC      net.HardwareAddr
	Ethernet bool
	Up       bool // by the operator's will
	Carrier  bool
	IPv6     ipv6State
}

// ready reports whether frames sent now can arrive.
func (l link) ready() bool { return l.Up && l.Carrier }

// A kernelAddr is an address that the kernel has.
type kernelAddr struct {
	Link      int
	Prefix    netip.Prefix
	Label     string
	Proto     uint8
	Valid     uint32 // seconds; forever is all ones
	Preferred uint32
}

const forever = ^uint32(0)

// proto marks our addresses (IFA_PROTO, since Linux 5.18): the letter p. Values
// above 3 are free for anybody.
const proto = 'p'

// labelOf marks our IPv4 addresses where proto is not known. A label has room
// for 15 bytes and begins with the interface's name. Empty: no room.
func labelOf(link string) string {
	if l := link + ":pen"; len(l) <= 15 {
		return l
	}
	return ""
}

// isOurs reports whether a process of ours has added the address. For want of any mark
// (IPv6, or a long name, on an old kernel) the unusual form of it has to do: a
// host's own, about to end, deprecated.
func (k kernelAddr) isOurs() bool {
	if k.Proto != 0 {
		return k.Proto == proto
	}
	if k.Prefix.Addr().Is4() && strings.HasSuffix(k.Label, ":pen") {
		return true
	}
	return k.Prefix.IsSingleIP() && k.Preferred == 0 && k.Valid <= uint32(lifetime/time.Second)
}

// A target is an address and the interface where it should be.
type target struct {
	Addr netip.Addr
	Link string

	index int // of the interface, where it was last seen; 0: nowhere
}

// resolve finds the interface of each address: the one that was named, or the
// one that has the longest subnet with the address in it.
func resolve(addresses []Address, links []link, have []kernelAddr) ([]target, error) {
	var errs []error
	targets := make([]target, 0, len(addresses))
	for _, a := range addresses {
		t := target{Addr: a.Prefix.Addr(), Link: a.Link}
		if t.Link == "" {
			found, err := subnetOf(a, links, have)
			if err != nil {
				errs = append(errs, err)
				continue
			}
			t.Link = found
		}
		i := slices.IndexFunc(links, func(l link) bool { return l.Name == t.Link })
		switch {
		case i < 0:
			errs = append(errs, fmt.Errorf("vip %v: no interface %s", a, t.Link))
		case !links[i].Ethernet:
			errs = append(errs, fmt.Errorf("vip %v: %s is not an Ethernet interface", a, t.Link))
		}
		targets = append(targets, t)
	}
	return targets, errors.Join(errs...)
}

func subnetOf(a Address, links []link, have []kernelAddr) (string, error) {
	ip := a.Prefix.Addr()
	longest, names := -1, []string(nil)
	for _, k := range have {
		if k.isOurs() || k.Prefix.IsSingleIP() || !k.Prefix.Contains(ip) || k.Prefix.Bits() < longest {
			continue
		}
		i := slices.IndexFunc(links, func(l link) bool { return l.Index == k.Link && l.Ethernet })
		if i < 0 {
			continue
		}
		if k.Prefix.Bits() > longest {
			longest, names = k.Prefix.Bits(), nil
		}
		if !slices.Contains(names, links[i].Name) {
			names = append(names, links[i].Name)
		}
	}
	switch len(names) {
	case 0:
		return "", fmt.Errorf("vip %v: no interface has a subnet with this address; say dev INTERFACE", a)
	case 1:
		return names[0], nil
	}
	slices.Sort(names)
	return "", fmt.Errorf("vip %v: %s have a subnet with this address; say dev INTERFACE", a, strings.Join(names, " and "))
}

// lacksSubnetAddress reports whether the machine has no address of its own on an interface in the subnet
// of a virtual one, given as the configuration has it.
func lacksSubnetAddress(vip netip.Prefix, on link, have []kernelAddr) bool {
	if vip.IsSingleIP() || vip.Bits() == 0 || vip.Addr().IsLinkLocalUnicast() {
		return false // no subnet is promised, or there is always a route
	}
	return !slices.ContainsFunc(have, func(k kernelAddr) bool {
		return k.Link == on.Index && !k.isOurs() && !k.Prefix.IsSingleIP() && k.Prefix.Contains(vip.Addr())
	})
}

// checkForeign finds the targets that somebody else has configured on this machine,
// on whatever interface: the kernel would answer for them always.
func checkForeign(targets []target, links []link, have []kernelAddr) error {
	var errs []error
	for _, t := range targets {
		for _, k := range have {
			if k.Prefix.Addr() != t.Addr || k.isOurs() {
				continue
			}
			where := fmt.Sprintf("interface %d", k.Link)
			if i := slices.IndexFunc(links, func(l link) bool { return l.Index == k.Link }); i >= 0 {
				where = links[i].Name
			}
			how := "permanently"
			if k.Valid != forever {
				how = fmt.Sprintf("for %d s, not by pen", k.Valid)
			}
			errs = append(errs, fmt.Errorf("vip %v: %s has %v %s; a virtual address must not be configured by others", t.Addr, where, k.Prefix, how))
		}
	}
	return errors.Join(errs...)
}

// A plan leads from what the kernel has to what it should have.
type plan struct {
	Remove []kernelAddr // ours, and not where it should be
	Add    []linkAddr   // missing
	Renew  []linkAddr   // there, and no longer fresh
	Lost   []target     // no such interface at the moment
}

// A linkAddr is an address and the interface for it, which exists.
type linkAddr struct {
	Addr netip.Addr
	Link link
}

// makePlan compares. Addresses that are not ours, by their mark, are never part
// of a plan.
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
			case hold && !there && i >= 0 && h.Link == links[i].Index && h.Prefix.IsSingleIP():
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

// needsRenewal reports whether the lifetime of an address has to be renewed. It asks the kernel's
// own count of the rest, so no clock of ours is needed. An address that somebody made permanent is
// stale too.
func needsRenewal(k kernelAddr) bool {
	return k.Valid > uint32(lifetime/time.Second) || k.Valid <= uint32((lifetime-renewal)/time.Second)
}

// timeout is what an element gets: never past the lease's end, although the
// kernel rounds up.
func timeout(left, lease, tick time.Duration) time.Duration {
	t := (min(left, lease) - tick).Truncate(time.Millisecond)
	return max(t, 0)
}

// conflict notes a claim, and reports whether it is news.
func (s *State) conflict(on string, addr netip.Addr, mac string, now time.Time) bool {
	i := slices.IndexFunc(s.Conflicts, func(c Conflict) bool { return c.Addr == addr && c.Link == on && c.MAC == mac })
	c := Conflict{Addr: addr, Link: on, MAC: mac, First: now}
	news := i < 0 || now.Sub(s.Conflicts[i].Last) > time.Minute
	rest := slices.Clone(s.Conflicts)
	if i >= 0 {
		c = rest[i]
		rest = slices.Delete(rest, i, i+1)
	}
	c.Last = now
	c.Count++
	s.Conflicts = append(rest[max(0, len(rest)-maxConflicts+1):], c)
	return news
}
