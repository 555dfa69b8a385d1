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

// within reports whether outer matches every address that e matches.
func (e ACLEntry) within(outer ACLEntry) bool {
	if e.Country != "" {
		return e.Country == outer.Country
	}
	return outer.Matches(e.Addr) && Masked(e.Mask, outer.Mask) == outer.Mask
}
