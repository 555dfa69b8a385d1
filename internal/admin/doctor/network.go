package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"pen/internal/admin/facts"
	"pen/state"
)

// strictReversePath finds that the kernel drops packets of clients because their answers leave by
// another interface.
func strictReversePath(m *machine) (all []facts.Problem, err error) {
	vips, err := m.vips()
	if err != nil || len(vips) == 0 {
		return nil, err
	}
	// A second interface is harmless unless clients come from behind it, so require actual drops.
	dropped, err := m.reversePathDrops()
	if err != nil || dropped == 0 {
		return nil, err
	}
	routes, err := m.routes()
	if err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for _, v := range vips {
		if seen[v.link.Name] || !v.Prefix.Addr().Is4() || m.sysctl(v.link.Name, "rp_filter") != 1 {
			continue
		}
		seen[v.link.Name] = true
		for _, r := range routes {
			if r.link == v.link.Name {
				continue
			}
			all = append(all, facts.Problem{
				Text: fmt.Sprintf("rp_filter is strict on %s, and the route to %s leads over %s", v.link.Name, routeName(r.to), r.link),
				Why:  fmt.Sprintf("the kernel drops what clients there send to %s, and has dropped %d such packets since the machine started", v.Prefix.Addr(), dropped),
				Fix:  fmt.Sprintf("sysctl -w net.ipv4.conf.%s.rp_filter=2, and in /etc/sysctl.d", v.link.Name),
			})
			break
		}
	}
	return all, nil
}

// reversePathDrops is how many packets the kernel has dropped because their answers would leave by
// another interface.
func (m *machine) reversePathDrops() (int, error) {
	text, err := m.read("net/netstat")
	if err != nil {
		return 0, err
	}
	var names []string
	for line := range strings.Lines(text) { // names, and then the values in the same order
		f := strings.Fields(line)
		if at := slices.Index(names, "IPReversePathFilter"); at > 0 && at < len(f) && f[0] == names[0] {
			return strconv.Atoi(f[at])
		}
		names = f
	}
	return 0, nil // an old kernel does not count
}

func routeName(to netip.Prefix) string {
	if to.Bits() == 0 {
		return "everywhere else"
	}
	return to.String()
}

// sharedSubnet finds two interfaces in one subnet, of which the wrong one may answer for an
// address.
func sharedSubnet(m *machine) (all []facts.Problem, err error) {
	vips, err := m.vips()
	if err != nil || len(vips) == 0 {
		return nil, err
	}
	links, err := m.links()
	if err != nil {
		return nil, err
	}
	reported := map[string]bool{}
	for _, v := range vips {
		a := v.Prefix.Addr()
		for _, l := range links {
			if l.Index == v.link.Index ||
				reported[l.Name] ||
				l.subnetWith(a) < 0 ||
				(v.Link != "" && (a.Is6() || m.sysctl(l.Name, "arp_ignore") > 0)) {
				continue
			}
			reported[l.Name] = true
			f := facts.Problem{
				Text: fmt.Sprintf("%s and %s are both in the subnet of %s", v.link.Name, l.Name, a),
				Why:  "Linux answers ARP for the address on both, so clients may learn the wrong MAC address",
				Fix:  "sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2, and in /etc/sysctl.d",
			}
			if v.Link == "" {
				f.Why += "; pen does not know where the address belongs, and will not hold it after a restart"
				f.Fix += fmt.Sprintf("; write vip %s dev %s in the configuration file", v.Prefix, v.link.Name)
			}
			all = append(all, f)
		}
	}
	return all, nil
}

// prefixMismatch finds virtual addresses whose subnet overlaps a subnet of their interface, but has
// another prefix length.
func prefixMismatch(m *machine) (all []facts.Problem, err error) {
	vips, err := m.vips()
	for _, v := range vips {
		for _, s := range v.link.subnets {
			if v.Prefix.IsSingleIP() || !s.Overlaps(v.Prefix) || s.Bits() == v.Prefix.Bits() {
				continue
			}
			all = append(all, facts.Problem{
				Text: fmt.Sprintf("vip %s does not fit the subnet of %s, which is %s", v.Prefix, v.link.Name, s.Masked()),
				Why:  "one of the prefix lengths is wrong, so responses to some clients take the wrong route",
				Fix:  fmt.Sprintf("write vip %s/%d in the configuration file of all nodes, then penctl reload on each", v.Prefix.Addr(), s.Bits()),
			})
		}
	}
	return all, err
}

// noRoute finds that there is no route beyond the local subnets.
func noRoute(m *machine) ([]facts.Problem, error) {
	vips, err := m.vips()
	if err != nil || len(vips) == 0 || !vips[0].Prefix.Addr().Is4() {
		return nil, err
	}
	found, err := m.hasRouteBeyondSubnets()
	if err != nil || found {
		return nil, err
	}
	return []facts.Problem{{
		Advice: true, // all clients may be on the subnet
		Text:   "no route leads beyond the subnets of this machine",
		Why:    fmt.Sprintf("clients behind a router get no answer from %s", vips[0].Prefix.Addr()),
		Fix:    fmt.Sprintf("ip route add default via ROUTER dev %s, and in the network configuration", vips[0].link.Name),
	}}, nil
}

// hasRouteBeyondSubnets reports whether the main table has an IPv4 route that leads beyond the local
// subnets, or another table, such as that of a VRF, has a default route.
func (m *machine) hasRouteBeyondSubnets() (bool, error) {
	routes, err := m.routes()
	if err != nil {
		return false, err
	}
	if len(routes) > 0 {
		return true, nil
	}
	return m.hasDefaultRoute(false)
}

// ipv6IsOff finds IPv6 addresses in the settings although IPv6 is disabled.
func ipv6IsOff(m *machine) (all []facts.Problem, err error) {
	if _, err := m.read("sys/net/ipv4/ip_forward"); err != nil {
		return nil, nil //nolint:nilerr // without /proc, as in a chroot, a missing file proves nothing
	}
	off := func(link string) bool {
		value, err := m.read("sys/net/ipv6/conf/" + link + "/disable_ipv6")
		return err != nil || value == "1"
	}
	find := func(what, link string) {
		all = append(all, facts.Problem{
			Text: fmt.Sprintf("%s is an IPv6 address, but IPv6 is disabled on %s", what, link),
			Why:  "this node cannot hold or reach that address",
			Fix:  fmt.Sprintf("sysctl -w net.ipv6.conf.%s.disable_ipv6=0, and in /etc/sysctl.d", link),
		})
	}
	vips, err := m.vips()
	for _, v := range vips {
		if v.Prefix.Addr().Is6() && off(v.link.Name) {
			find("vip "+v.Prefix.Addr().String(), v.link.Name)
		}
	}
	if !off("all") {
		return all, err
	}
	for _, s := range m.view.Services {
		for i := range s.Servers {
			if a := s.Servers[i].IP; a.Is6() && !a.Is4In6() {
				find(fmt.Sprintf("server %d of %s (%s)", s.Numbers.Of(i), serviceName(s), a), "all")
				break // one finding per service
			}
		}
	}
	return all, err
}

func serviceName(s *state.Service) string {
	if s.Name == state.DefaultService {
		return "the service"
	}
	return "service " + s.Name
}
