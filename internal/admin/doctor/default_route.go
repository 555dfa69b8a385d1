package doctor

import (
	"slices"

	"pen/internal/admin/facts"
	"pen/vip"
)

const (
	noDefaultRoute4 = "no IPv4 default route"
	noDefaultRoute6 = "no IPv6 default route"
)

// noDefaultRoute finds the families of the virtual addresses that have no default route.
func noDefaultRoute(m *machine) (all []facts.Problem, err error) {
	var uses []bool // for each address, whether it is IPv6
	for _, v := range m.local.VIPs {
		uses = append(uses, v.Prefix.Addr().Is6())
	}
	for _, a := range m.local.Anycast {
		uses = append(uses, a.Is6())
	}
	for _, why := range []string{noDefaultRoute4, noDefaultRoute6} {
		ipv6 := why == noDefaultRoute6
		if !slices.Contains(uses, ipv6) {
			continue
		}
		found, err := m.hasDefaultRoute(ipv6)
		if err != nil {
			return nil, err
		}
		if !found {
			all = append(all, facts.Problem{Impairment: why})
		}
	}
	return all, nil
}

func (m *machine) hasDefaultRoute(ipv6 bool) (bool, error) {
	if m.routing != nil {
		return !m.routing.LacksDefaultRoute(ipv6), nil
	}
	return vip.HasDefaultRoute(ipv6)
}
