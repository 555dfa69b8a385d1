package config

import (
	"net/netip"

	"pen/state"
)

// An UnresolvedName is a host name that did not resolve.
type UnresolvedName struct {
	Pos
	Service string
	Name    string
	Err     error

	// Kept says that Planner.InForce accepts the name.
	Kept bool
	// Last is, for a kept name, the address of a server that has the name now. It is the zero address
	// if the name has never resolved, and may be state.Withdrawn.
	Last netip.Addr
	// Refreshed says that it is the name of a server in a service with `resolve`.
	Refreshed bool
}

// pinnedServices returns, by name, whether a service has `no resolve` after all the statements. It looks
// ahead, because that line may follow the servers.
func pinnedServices(e *environment, statements []Statement) map[string]bool {
	pinned := map[string]bool{}
	for _, s := range e.view.Services {
		pinned[s.Name] = s.Resolve == 0 && HasNamedServers(s)
	}
	for i := range statements {
		s := &statements[i]
		if s.Keyword.Name != "resolve" || s.Omitted {
			continue
		}
		ops, _ := s.operations(e) // the plan reports an error at the statement's turn
		for _, op := range ops {
			if set, ok := op.(state.Set); ok {
				pinned[s.Service] = set.Value.Int() == 0
			}
		}
	}
	return pinned
}

// unresolvedNames returns the names in a statement that have no address. refreshed says whether the
// statement's service has `resolve`, and inForce is Planner.InForce.
func (s *Statement) unresolvedNames(e *environment, refreshed bool, inForce *state.View) (all []UnresolvedName) {
	for _, host := range s.HostNames() {
		_, err := e.resolve(e.ctx, host)
		if err == nil {
			continue
		}
		n := UnresolvedName{Pos: s.Pos, Service: s.Service, Name: host, Err: err, Refreshed: refreshed && s.isServer()}
		if n.Refreshed && inForce != nil {
			n.Last, n.Kept = lastAddress(ServiceOrEmpty(inForce, s.Service), host)
		}
		all = append(all, n)
	}
	return all
}

// lastAddress reports whether a configured server of s has this host name, and returns the first
// address that such a server has.
func lastAddress(s *state.Service, host string) (last netip.Addr, found bool) {
	for _, v := range namedServers(s) {
		if v.Host != host {
			continue
		}
		if v.IP.IsValid() {
			return v.IP, true
		}
		found = true
	}
	return netip.Addr{}, found
}
