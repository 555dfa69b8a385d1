package config

import (
	"fmt"
	"net/netip"
	"slices"

	"pen/state"
)

// Unlisted clients get the opposite of a list's last entry. So a deny that is added to a list of
// permitted clients admits everybody else. That is reported where it cannot be what was meant.

// openLists reports the lists in use that have such a deny.
func (c *checks) openLists() {
	for _, l := range c.admissionLists() {
		if what := c.whyOpen(c.View.List(l)); what != "" {
			c.addIdleGuard(c.positions[listPosition(l)], fmt.Sprintf("access list %v: %s", l, what))
		}
	}
}

// admissionLists returns the lists with entries that decide who is served, each once.
func (c *checks) admissionLists() (all []state.List) {
	add := func(l state.List) {
		if c.hasEntries(l) && !slices.Contains(all, l) {
			all = append(all, l)
		}
	}
	add(c.View.Global.ControlACL)
	for _, s := range c.View.Services {
		add(s.ClientACL)
		for _, r := range s.Restrictions {
			if r.Kind == state.RestrictACL {
				add(r.List())
			}
		}
	}
	return all
}

func (c *checks) whyOpen(list *state.ACL) string {
	last := list.Entries[len(list.Entries)-1]
	if deny, permit, found := list.IdleDenial(); found {
		also := ""
		if deny == last {
			also = ", and as the last entry it admits all unlisted clients"
		}
		return fmt.Sprintf("%s never matches%s: put it above %s", EntryText(deny), also, EntryText(permit))
	}
	if last.Permit || !last.Mask.IsUnspecified() || last.Addr == state.Nobody || last.Addr.Is4() && !c.hasIPv6Clients() {
		return ""
	}
	mentionsAll := func(e state.ACLEntry) bool { return e.Mask.IsUnspecified() && e.Addr.Is4() != last.Addr.Is4() }
	if slices.ContainsFunc(list.Entries, mentionsAll) || !slices.ContainsFunc(list.Entries, func(e state.ACLEntry) bool { return e.Permit }) {
		return ""
	}
	other := "IPv4"
	if last.Addr.Is4() {
		other = "IPv6"
	}
	return fmt.Sprintf("%s as the last entry admits all unlisted %s clients: delete it, since a list that ends with a permit refuses everybody else", EntryText(last), other)
}

// hasIPv6Clients reports whether any service can see such a client.
func (c *checks) hasIPv6Clients() bool {
	return slices.ContainsFunc(c.Local.Virtual(), netip.Addr.Is6) || slices.ContainsFunc(c.View.Services, func(s *state.Service) bool {
		return s.Listen.Addr.Addr().Is6() || s.HTTP.ClientFrom.Header != "" || !s.ProxyIn.None()
	})
}
