package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/admin/facts"
	"pen/internal/config"
	"pen/internal/node/self"
	"pen/state"
	"pen/vip"
)

// A listener is a port that clients or other nodes connect to, on one interface.
type listener struct {
	vip.Port
	link    string
	service string // empty: the cluster port
	virtual bool   // its address moves between the nodes
}

// firewallDrops finds local firewall rules that block a service or the cluster port.
func firewallDrops(m *machine) (all []facts.Problem, err error) {
	listeners, err := m.listeners()
	if err != nil || len(listeners) == 0 {
		return nil, err
	}
	chains, err := droppingChains(listeners)
	if err != nil {
		return nil, err
	}
	return firewallFindings(listeners, chains), nil
}

// firewallFindings describes the listeners that are dropped. chains has the chain that drops each,
// with its table, as nft writes it.
func firewallFindings(listeners []listener, chains map[listener]string) (all []facts.Problem) {
	for l, chain := range chains {
		protocol := "tcp"
		if l.UDP {
			protocol = "udp"
		}
		port := fmt.Sprintf("%s port %d of %s", protocol, l.Port.Port, l.Addr)
		f := facts.Problem{
			IPv6:    l.Addr.Is6(),
			Service: l.service,
			Text:    fmt.Sprintf("the firewall drops traffic to %s (chain %s)", port, chain),
			Why:     "clients of that port get no response from this node",
			Fix:     fmt.Sprintf("nft insert rule %s %s dport %d accept, and add the rule to your firewall's configuration", chain, protocol, l.Port.Port),
		}
		switch {
		case l.service == "":
			f.Why = "the other nodes cannot reach this one, and the cluster may lose its quorum"
		case l.virtual:
			f.Severe, f.Impairment = true, "the firewall drops "+port
		default: // a service on all interfaces may be closed on some of them on purpose
			f.Severe = !slices.ContainsFunc(listeners, func(o listener) bool { return o.service == l.service && chains[o] == "" })
			f.Advice = !f.Severe
		}
		all = append(all, f)
	}
	slices.SortFunc(all, func(a, b facts.Problem) int { return strings.Compare(a.Text, b.Text) })
	return all
}

// FirewallDrops reports whether the last check found a service closed to clients of that address
// family.
func (d *Doctor) FirewallDrops(service string, client netip.Addr) bool {
	return slices.ContainsFunc(d.Findings(), func(f facts.Problem) bool {
		return f.Check == "firewall" && f.Severe && f.Service == service && f.IPv6 == client.Unmap().Is6()
	})
}

// listeners returns the ports that clients and other nodes connect to.
func (m *machine) listeners() (all []listener, err error) {
	vips, err := m.vips()
	if err != nil {
		return nil, err
	}
	links, err := m.links()
	if err != nil {
		return nil, err
	}
	covers := func(listen, a netip.Addr) bool {
		return listen == a || listen.IsUnspecified() && (listen.Is6() || a.Is4())
	}
	own := func(service string, at netip.AddrPort, udp bool) {
		for _, l := range links {
			for _, s := range l.subnets {
				virtual := slices.ContainsFunc(vips, func(v heldAddress) bool { return v.Prefix.Addr() == s.Addr() })
				if covers(at.Addr(), s.Addr()) && !virtual {
					all = append(all, listener{Port: vip.Port{Addr: s.Addr(), Port: at.Port(), UDP: udp}, link: l.Name, service: service})
				}
			}
		}
	}
	if m.local.Clustered() {
		if me, err := self.Of(m.local); err == nil {
			own("", me.Addr, false)
			own("", me.Addr, true)
			if me.Witness {
				return all, nil
			}
		}
	}
	for _, s := range m.view.Services {
		at := s.Listen.Addr
		if at.Port() == 0 || config.Direct(s) {
			continue
		}
		udp := s.Protocol == state.UDP
		for _, v := range vips {
			if a := v.Prefix.Addr(); s.Listen.Bare() || covers(at.Addr(), a) {
				all = append(all, listener{Port: vip.Port{Addr: a, Port: at.Port(), UDP: udp}, link: v.link.Name, service: s.Name, virtual: true})
			}
		}
		if len(vips) == 0 || !s.Listen.Bare() {
			own(s.Name, at, udp)
		}
	}
	return all, nil
}
