package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/internal/node/self"
	"pen/state"
	"pen/vip"
)

// A droppedPort is a port on which this machine's firewall drops new connections.
type droppedPort struct {
	vip.Port
	Chain string // with its table, as nft writes it
}

// firewallDrops finds local firewall rules that block a service or the cluster port.
func firewallDrops(m *machine) (all []Finding, err error) {
	ports, err := m.ports()
	if err != nil {
		return nil, err
	}
	for link, list := range ports {
		dropped, err := droppedPorts(link, list)
		if err != nil {
			return all, err
		}
		for _, d := range dropped {
			protocol := "tcp"
			if d.UDP {
				protocol = "udp"
			}
			all = append(all, Finding{
				What: fmt.Sprintf("the firewall drops what comes to %s port %d of %s (chain %s)", protocol, d.Port.Port, d.Addr, d.Chain),
				Why:  m.blockedPortEffect(d.Port.Port),
				Mend: fmt.Sprintf("nft insert rule %s %s dport %d accept, and the same where your firewall keeps its rules", d.Chain, protocol, d.Port.Port),
			})
		}
	}
	slices.SortFunc(all, func(a, b Finding) int { return strings.Compare(a.What, b.What) })
	return all, nil
}

func (m *machine) blockedPortEffect(port uint16) string {
	if me, err := self.Of(m.local); err == nil && m.local.Clustered() && me.Addr.Port() == port {
		return "the nodes can not talk to each other, and none may hold the address"
	}
	return "clients wait for an answer that does not come"
}

// ports returns the ports that clients and peers connect to, by interface.
func (m *machine) ports() (map[string][]vip.Port, error) {
	vips, err := m.vips()
	if err != nil {
		return nil, err
	}
	links, err := m.links()
	if err != nil {
		return nil, err
	}
	all := map[string][]vip.Port{}
	add := func(link string, p vip.Port) {
		if !slices.Contains(all[link], p) {
			all[link] = append(all[link], p)
		}
	}
	own := func(a netip.Addr, port uint16, udp bool) {
		for _, l := range links {
			for _, s := range l.subnets {
				if s.Addr() == a || a.IsUnspecified() && (a.Is6() || s.Addr().Is4()) {
					add(l.Name, vip.Port{Addr: s.Addr(), Port: port, UDP: udp})
				}
			}
		}
	}
	if me, err := self.Of(m.local); err == nil && m.local.Clustered() {
		own(me.Addr.Addr(), me.Addr.Port(), false)
		own(me.Addr.Addr(), me.Addr.Port(), true)
	}
	for _, s := range m.view.Services {
		at := s.Listen.Addr
		if at.Port() == 0 || config.Direct(s) {
			continue
		}
		udp := s.Protocol == state.UDP
		for _, v := range vips {
			if a := v.Prefix.Addr(); s.Listen.Bare() || at.Addr() == a {
				add(v.link.Name, vip.Port{Addr: a, Port: at.Port(), UDP: udp})
			}
		}
		if len(vips) == 0 || !s.Listen.Bare() {
			own(at.Addr(), at.Port(), udp)
		}
	}
	return all, nil
}
