package state

import (
	"net/netip"
	"slices"
)

// DeniesAll reports whether a list denies every address. See DeniesFamily.
func (v *View) DeniesAll(l List) bool {
	return v.DeniesFamily(l, netip.IPv4Unspecified()) && v.DeniesFamily(l, netip.IPv6Unspecified())
}

// DeniesFamily reports whether a list denies every address of the family of zero, which is 0.0.0.0
// or ::. It errs towards false: it does not add up entries that cover a range only together.
func (v *View) DeniesFamily(l List, zero netip.Addr) bool {
	const maxShadowed = 100 // each costs a pass over the list
	list, shadowed := v.List(l), 0
	if list == nil {
		return !v.Permits(l, zero, nil)
	}
	for i, e := range list.Entries {
		switch {
		case e.Addr == Nobody, e.Country == "" && e.Addr.Is4() != zero.Is4():
		case e.Mask == zero:
			return !e.Permit
		case e.Permit:
			if shadowed++; shadowed > maxShadowed || !slices.ContainsFunc(list.Entries[:i], e.within) {
				return false
			}
		}
	}
	return !list.PermitsByDefault()
}

// IdleDenial returns a deny entry that never matches, and the earlier permit entry that has all of its
// addresses. It gives up on a long list with many entries of both kinds.
func (l *ACL) IdleDenial() (deny, permit ACLEntry, found bool) {
	const maxComparisons = 1_000_000
	var permits []int
	compared := 0
	for i, e := range l.entries() {
		if e.Permit {
			permits = append(permits, i)
			continue
		}
		if compared += len(permits); compared > maxComparisons {
			break
		}
		at := slices.IndexFunc(permits, func(p int) bool { return e.within(l.Entries[p]) })
		if at < 0 || e.Addr == Nobody {
			continue
		}
		if compared += permits[at]; !slices.ContainsFunc(l.Entries[:permits[at]], e.within) { // else it only repeats a denial
			return e, l.Entries[permits[at]], true
		}
	}
	return deny, permit, false
}

// within reports whether outer matches every address that e matches.
func (e ACLEntry) within(outer ACLEntry) bool {
	if e.Country != "" {
		return e.Country == outer.Country
	}
	return outer.Matches(e.Addr) && Masked(e.Mask, outer.Mask) == outer.Mask
}
