package config

import "pen/state"

// followKeyword lets a service use the affinity table of another one.
var followKeyword = textKeyword(state.OptFollow, Arg{Name: "SERVICE", Type: TypeService}, "send clients to the machine that they use in another service")

// follow checks that the followed service exists and that following it has an effect.
func (c *checkRun) follow(s *state.Service) {
	if s.Follow == "" {
		return
	}
	at := position{s.Name, "follow", 0}
	other := c.View.Service(s.Follow)
	switch {
	case s.Follow == s.Name:
		c.errorf(at, "follow %s: a service cannot follow itself", s.Follow)
	case other == nil:
		c.errorf(at, "follow %s: unknown service", s.Follow)
	case s.HashesKey(): // see idleBesideKey
	case other.HashesKey():
		c.idlef(at, "follow %s has no effect: that service hashes a key, and remembers no clients", s.Follow)
	case !s.RemembersClients():
		c.idlef(at, "follow has no effect with roundrobin, which chooses for each connection")
	case !other.RemembersClients():
		c.warnf(at, "follow %s: with roundrobin that service gives its clients another server each time", s.Follow)
	case other.HTTP.Cookie != "" && !shareCookie(s, other):
		c.warnf(at, "follow %s: that service goes by its cookie, not by address, so a client may get another machine here: use `sticky address` there", s.Follow)
	case Direct(other):
		c.idlef(at, "follow %s has no effect: with dsr_if that service remembers no clients", s.Follow)
	case !sharesMachine(s, other):
		c.mismatchf(false, at, "follow %s has no effect: no server of that service has an address that is also here", s.Follow)
	}
}

// sharesMachine reports whether two services have a server on the same machine.
func sharesMachine(s, other *state.Service) bool {
	every := func(*state.Server) bool { return true }
	here := machinesOf(s, every)
	for machine := range machinesOf(other, every) {
		if here[machine] {
			return true
		}
	}
	return false
}
