package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/state"
)

// A Machine is the one on which pen runs.
type Machine struct {
	HostNames []string
	Addresses func() []netip.Addr // those that it has now; safe for concurrent use
}

// has reports whether m, which may be nil, has an address.
func (m *Machine) has(a netip.Addr) bool { return m != nil && slices.Contains(m.Addresses(), a) }

// isCalled reports whether host is a name of m alone. m may be nil.
func (m *Machine) isCalled(host string) bool {
	isHost := func(name string) bool { return strings.EqualFold(name, strings.TrimSuffix(host, ".")) }
	return m != nil && !isLocalhost(host) && slices.ContainsFunc(m.HostNames, isHost)
}

func isLocalhost(host string) bool {
	label, _, _ := strings.Cut(host, ".")
	return strings.EqualFold(label, "localhost")
}

// ForAllNodes corrects the addresses that this node has found for a server's name, so that they mean the same
// on the other nodes. /etc/hosts often gives a machine's own name a loopback address, at which each node would
// reach itself. If the name has no other, it gets those in inUse that are this machine's, which another node
// has looked up, or else this node's address in `peers`.
func (l *Local) ForAllNodes(host string, found, inUse []netip.Addr) []netip.Addr {
	if !l.Clustered() || !l.Machine.isCalled(host) || !slices.ContainsFunc(found, netip.Addr.IsLoopback) {
		return found
	}
	if others := slices.DeleteFunc(slices.Clone(found), netip.Addr.IsLoopback); len(others) > 0 {
		return others
	}
	isForeign := func(a netip.Addr) bool { return a.IsLoopback() || !l.Machine.has(a) }
	if own := slices.DeleteFunc(slices.Clone(inUse), isForeign); len(own) > 0 {
		return own
	}
	for _, p := range l.Peers {
		if p.Addr == l.Self || (!l.Self.IsValid() && l.Machine.has(p.Addr.Addr())) {
			return []netip.Addr{p.Addr.Addr()}
		}
	}
	return found
}

// AddressRules say which addresses the servers of some settings cannot have. They are safe for concurrent use.
type AddressRules struct{ checks checks }

// NewAddressRules returns the rules for the settings v on a node.
func NewAddressRules(l *Local, v *state.View) *AddressRules {
	return &AddressRules{checks{Plan: &Plan{View: v, Local: *l}, byPort: servicesByPort(v)}}
}

// Refusal returns why a server of s cannot be at an address, or nil. It refuses all that `apply` does, this
// machine's addresses where pen listens on all of them, and what a blocking name server answers.
func (r *AddressRules) Refusal(s *state.Service, at netip.AddrPort) error {
	ip := at.Addr()
	if ip.IsUnspecified() || ip.IsMulticast() || ip == state.Withdrawn {
		return fmt.Errorf("%v is no address that a server can have", ip)
	}
	if Direct(s) && r.checks.directTo(s, ip) {
		return fmt.Errorf("%v is the address that clients talk to", ip)
	}
	server := &state.Server{IP: ip, Port: at.Port()}
	if own := r.checks.ownPortsAt(s, server, r.checks.Local.Machine); server.Usable() && len(own) > 0 {
		return fmt.Errorf("%v is %s", at, own[0])
	}
	return nil
}

// Filter returns the addresses of a name that a server of s with that port can have. leftOut is the
// Refusal of one of the others, or nil.
func (r *AddressRules) Filter(s *state.Service, port uint16, found []netip.Addr) (usable []netip.Addr, leftOut error) {
	for _, a := range found {
		if err := r.Refusal(s, netip.AddrPortFrom(a.Unmap(), port)); err != nil {
			leftOut = err
		} else {
			usable = append(usable, a)
		}
	}
	return usable, leftOut
}
