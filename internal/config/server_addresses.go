package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/base/inet"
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
type AddressRules struct {
	local  Local
	byPort map[portKey][]*state.Service // the services that listen on each port
}

// NewAddressRules returns the rules for the settings v on a node.
func NewAddressRules(l *Local, v *state.View) *AddressRules {
	return &AddressRules{local: *l, byPort: servicesByPort(v)}
}

// Refusal returns why a server of s cannot be at an address, or nil. It refuses all that `apply` does, this
// machine's addresses where pen listens on all of them, and what a blocking name server answers.
func (r *AddressRules) Refusal(s *state.Service, at netip.AddrPort) error {
	ip := at.Addr()
	if ip.IsUnspecified() || ip.IsMulticast() || ip == state.Withdrawn {
		return fmt.Errorf("%v is no address that a server can have", ip)
	}
	if Direct(s) && r.IsDirectAddress(s, ip) {
		return fmt.Errorf("%v is the address that clients talk to", ip)
	}
	server := &state.Server{IP: ip, Port: at.Port()}
	if own := r.ownPortsAt(s, server, r.local.Machine); server.Usable() && len(own) > 0 {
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

// OwnPortsAt describes the ports of pen at which connections to a server of a service would arrive. It does not
// look at this machine's addresses, so all nodes get the same answer.
func (r *AddressRules) OwnPortsAt(of *state.Service, server *state.Server) []string {
	return r.ownPortsAt(of, server, nil)
}

// ownPortsAt is OwnPortsAt. With here, a port on the unspecified address also has the addresses of that
// machine.
func (r *AddressRules) ownPortsAt(of *state.Service, server *state.Server, here *Machine) (all []string) {
	port := portKey{number: server.Port}
	if server.Path() {
		port = portKey{path: server.Host}
	}
	for _, s := range r.byPort[port] {
		if s = OnPort(s, server.Port); s.Protocol == of.Protocol && r.isOwnListener(server, s.Listen, here) {
			all = append(all, "pen's own listener "+s.Listen.Text)
		}
	}
	if of.Protocol == state.UDP {
		return all
	}
	for _, own := range []struct{ what, text string }{
		{"control port", r.local.Control},
		{"port for metrics", r.local.Metrics},
		{"web port", r.local.Web},
	} {
		if l, ok := ManagementAddress(own.text); ok && serverIsListener(server, l, here) {
			all = append(all, fmt.Sprintf("pen's own %s %s", own.what, l.Text))
		}
	}
	return all
}

// serverIsListener reports whether connections to the server would arrive at l. here may be nil.
func serverIsListener(server *state.Server, l state.Listen, here *Machine) bool {
	if server.Path() || l.Path() != "" {
		return server.Path() && server.Host == l.Path()
	}
	if l.Text == "" || server.Port != l.Addr.Port() {
		return false
	}
	ip := l.Addr.Addr()
	return ip == server.IP || (inet.Covers(ip, server.IP) && (server.IP.IsLoopback() || here.has(server.IP)))
}

// isOwnListener reports whether the server is the listener l, on this node or on a peer with the
// same configuration. here may be nil.
func (r *AddressRules) isOwnListener(server *state.Server, l state.Listen, here *Machine) bool {
	if slices.ContainsFunc(r.local.BoundAddrs(l), func(l state.Listen) bool { return serverIsListener(server, l, here) }) {
		return true
	}
	ip, everywhere := server.IP, l.Addr.Addr()
	if server.Path() ||
		(l.Bare() && len(r.local.Virtual()) > 0) ||
		server.Port != l.Addr.Port() ||
		!inet.Covers(everywhere, ip) {
		return false
	}
	return r.local.IsVirtual(ip) || slices.ContainsFunc(r.local.Peers, func(p Peer) bool { return p.Addr.Addr() == ip })
}

// IsDirectAddress reports whether ip is an address at which the DSR service accepts clients.
func (r *AddressRules) IsDirectAddress(s *state.Service, ip netip.Addr) bool {
	if s.Listen.Bare() {
		return r.local.IsVirtual(ip)
	}
	return ip.IsValid() && ip == s.Listen.Addr.Addr()
}

// portKey is a port, whatever its address, or the path of a Unix socket.
type portKey struct {
	number uint16
	path   string
}

// servicesByPort indexes the listeners. The checks run for every change, so they must not compare
// each server with each service.
func servicesByPort(v *state.View) map[portKey][]*state.Service {
	all := map[portKey][]*state.Service{}
	for _, s := range v.Services {
		if s.Listen.Text == "" {
			continue
		}
		for port := range s.ListenPorts() {
			key := portKey{port, s.Listen.Path()}
			all[key] = append(all[key], s)
		}
	}
	return all
}

// CanProbeServers reports whether a standby can test that it would reach the servers of a service,
// and if not, which keyword prevents it. A standby can not connect from a client's address or from
// one that only the holder has, and with DSR no node connects to the servers.
func CanProbeServers(s *state.Service) (word string, ok bool) {
	switch {
	case Direct(s):
		return "dsr_if", false
	case s.Source.IsValid():
		return "source", false
	case s.Transparent:
		return "transparent", false
	}
	return "", true
}
