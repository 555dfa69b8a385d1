package doctor

import (
	"fmt"
	"net/netip"
	"slices"

	"pen/internal/admin/facts"
	"pen/internal/config"
)

// A redirect is an IPv4 NAT rule that sends packets to a port of the machine itself.
type redirect struct {
	chain string
	port  uint16
}

// redirectMissesProgram finds redirects that stop working while this node holds the addresses. The
// kernel redirects to an interface's first address, and lists a virtual one first for its scope.
func redirectMissesProgram(m *machine) (all []facts.Problem, err error) {
	if !slices.ContainsFunc(m.local.VIPs, func(v config.VIP) bool { return v.Prefix.Addr().Is4() }) {
		return nil, nil
	}
	// The firewall check reports it if the rules cannot be read.
	rules, _ := redirects()
	if len(rules) == 0 {
		return nil, nil
	}
	links, err := m.links()
	if err != nil {
		return nil, err
	}
	for _, protocol := range []string{"tcp", "udp"} {
		sockets, err := m.serverSockets(protocol)
		if err != nil {
			return nil, err
		}
		for _, r := range rules {
			if at, ok := m.missedSocket(r, sockets, links); ok {
				all = append(all, facts.Problem{
					Text: fmt.Sprintf("chain %s redirects to port %d, where a program listens only on %s (%s)", r.chain, r.port, at.Addr(), protocol),
					Why:  "the kernel redirects to the interface's first address, which on the holder is a virtual one, so these clients are refused",
					Fix:  fmt.Sprintf("replace the redirect by `dnat to %s`, or let the program listen on all addresses", at),
				})
			}
		}
	}
	return all, nil
}

// missedSocket returns a socket that r reaches only while the virtual addresses are elsewhere.
func (m *machine) missedSocket(r redirect, sockets []netip.AddrPort, links []link) (missed netip.AddrPort, ok bool) {
	for _, s := range sockets {
		switch a := s.Addr(); {
		case s.Port() != r.port:
		case a.IsUnspecified(), a.Is4() && slices.Contains(m.local.Virtual(), a):
			return netip.AddrPort{}, false
		case a.Is4() && slices.ContainsFunc(links, func(l link) bool { return l.hasAddress(a) && m.placesIPv4On(l) }):
			missed = s
		}
	}
	return missed, missed.IsValid()
}

func (l link) hasAddress(a netip.Addr) bool {
	return slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Addr() == a })
}

// placesIPv4On reports whether a virtual IPv4 address goes on the interface.
func (m *machine) placesIPv4On(l link) bool {
	return slices.ContainsFunc(m.local.VIPs, func(v config.VIP) bool {
		a := v.Prefix.Addr()
		return a.Is4() && (v.Link == l.Name || v.Link == "" && slices.ContainsFunc(l.subnets, func(p netip.Prefix) bool { return p.Contains(a) }))
	})
}
