package checks

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// neverChosen warns about servers that are never selected because of an explicit weight of 0.
func (c *checkRun) neverChosen(s *state.Service) {
	if !config.UsesWeights(s) {
		return
	}
	for i := range s.Servers {
		at := position{s.Name, "server", i}
		if server := &s.Servers[i]; server.Usable() && server.Weight == 0 && c.StatesWeight(s, i) {
			c.warnf(at, "server %d has weight 0 and others have one: it gets no new clients", i)
		}
	}
}

// ignoredWeights reports weights that differ although the method does not look at them.
func (c *checkRun) ignoredWeights(s *state.Service) {
	why := "write `balance weighted_roundrobin`, or remove them"
	switch {
	case config.Direct(s), s.Prio && len(s.Discoveries) > 0:
		return
	case s.Prio:
		why = "prio is on; remove them"
	case s.TakesWeightedTurns(), s.Weight, s.LeastConn, s.HashesKey(), config.UsesWeights(s) && s.HTTP.Cookie == "":
		return
	}
	i := slices.IndexFunc(s.Servers, func(v state.Server) bool { return hasAddress(&v) && v.Weight > 0 })
	if i >= 0 && slices.ContainsFunc(s.Servers, func(v state.Server) bool { return hasAddress(&v) && v.Weight != s.Servers[i].Weight }) {
		c.mismatchf(true, position{s.Name, "server", i}, "the servers' weights have no effect: %s", why)
	}
}

// weightedRoundRobin reports keywords that conflict with weighted_roundrobin.
func (c *checkRun) weightedRoundRobin(s *state.Service) {
	switch at := (position{s.Name, "weighted_roundrobin", 0}); {
	case s.WeightedRoundRobin == state.WeightedOff:
	case s.Prio:
		c.idlef(at, "weighted_roundrobin has no effect while prio is on: keep one")
	case s.WeightedRoundRobin == state.WeightedSticky && s.RoundRobin && !c.mentions(position{s.Name, "sticky", 0}):
		c.warnf(at, "sticky has no effect while roundrobin is on")
	case s.Weight, s.LeastConn, s.Hash != state.HashOff && c.mentions(position{s.Name, "hash", 0}):
		c.warnf(at, "hash, weight and leastconn have no effect while weighted_roundrobin is on")
	}
}

// idleBesideKey warns about stickiness lines in a service that hashes a request key, where they have no
// effect. Lines of `defaults` are exempt, since they may be meant for other services.
func (c *checkRun) idleBesideKey(statements []config.Statement) {
	for i := range statements {
		line := &statements[i]
		s := c.View.Service(line.Service)
		if s != nil && s.HashesKey() && !line.Inherited && asksForStickiness(line) {
			c.idlef(positionOf(line), "%s has no effect beside balance hash %v, which remembers nothing", line.Keyword.Name, s.HashKey)
		}
	}
}

// unlikelyKey warns of a key that no request is likely to have: one that is written as in nginx's files,
// or a header that pen drops.
func (c *checkRun) unlikelyKey(s *state.Service) {
	name := s.HashKey.Name
	at := position{s.Name, "balance", 0}
	const consequence = "requests without a key of exactly this name are hashed by the client's address"
	switch {
	case !s.HashesKey():
	case strings.HasPrefix(name, "$"):
		c.warnf(at, "the key %s begins with $, but pen has no variables: %s", name, consequence)
	case strings.HasSuffix(name, ";"):
		c.warnf(at, "the ; is part of the key %q: %s", name, consequence)
	case s.HashKey.Source == state.KeyInHeader && config.DropsHeader(s, name) && !slices.Contains(ownForwardingHeaders, config.HeaderKey(name)):
		c.warnf(at, "%s is dropped unless http_forwarded is append, keep or off: %s", name, consequence)
	}
}

func asksForStickiness(s *config.Statement) bool {
	switch s.Keyword.Name {
	case "sticky":
		return len(s.Args) > 0 && s.Args[0].Text != "off"
	case "cookie", "follow":
		return len(s.Args) > 0 && !s.No
	}
	return false
}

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
	case config.Direct(other):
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

// sameMachines recommends `hash machine` if two services share machines but may send one client to
// different ones. Without an explicit `hash`, a new service already has it.
func (c *checkRun) sameMachines(s *state.Service) {
	at := position{s.Name, "hash", 0}
	if _, explicit := c.positions[at]; !explicit || s.Follow != "" || s.Hash != state.HashOn || !choosesByAddress(s) {
		return
	}
	for _, other := range c.View.Services {
		if other == s || other.Follow == s.Name || !choosesByAddress(other) {
			continue
		}
		if sharedMachines(s, other, false) > 1 || sharedMachines(s, other, true) > 1 {
			c.warnf(at, "a client may get one machine here and another in service %s: with `hash machine` in both it gets the same, or with `follow %s` here", other.Name, other.Name)
			return
		}
	}
}

// choosesByAddress reports whether the client's address alone says which server it gets.
func choosesByAddress(s *state.Service) bool {
	return (s.Hash == state.HashOn || s.Hash == state.HashMachine) &&
		!s.HashesKey() &&
		!s.RoundRobin &&
		!s.TakesWeightedTurns() &&
		!s.LeastConn &&
		!s.Weight &&
		!s.Prio
}

// sharedMachines counts the machines on which both services have a backup server if backups is set, and
// otherwise those on which both have a regular server. A hash never chooses between the two kinds.
func sharedMachines(s, other *state.Service, backups bool) (shared int) {
	ofKind := func(v *state.Server) bool { return (v.Backup != state.BackupOff) == backups }
	here := machinesOf(s, ofKind)
	for machine := range machinesOf(other, ofKind) {
		if here[machine] {
			shared++
		}
	}
	return shared
}

// machinesOf returns the machines of those servers of s that count.
func machinesOf(s *state.Service, counts func(*state.Server) bool) map[netip.Addr]bool {
	all := map[netip.Addr]bool{}
	for i := range s.Servers {
		v := &s.Servers[i]
		if a := v.Machine(); a.IsValid() && !a.IsUnspecified() && counts(v) {
			all[a] = true
		}
	}
	return all
}

func (c *checkRun) modes(s *state.Service) {
	at := position{s.Name, "weight", 0}
	if s.Weight && !s.Prio && !s.LeastConn && !s.TakesWeightedTurns() && len(s.Servers) > 0 && !config.HasWeights(s) {
		c.reportf(c.mentions(at), at, "weight is on and no server has a weight: none will be chosen; give the servers weights, or use another method")
	}
	c.neverChosen(s)
	c.ignoredWeights(s)
	c.weightedRoundRobin(s)
	if s.Weight && s.Prio {
		c.idlef(at, "weight has no effect while prio is on: keep one")
	}
	_, explicit := c.positions[position{s.Name, "hash", 0}]
	if s.Hash != state.HashOff && (s.Weight || s.Prio) && (explicit || !c.Local.Clustered()) {
		c.idlef(position{s.Name, "hash", 0}, "hash has no effect while weight or prio is on: keep one")
	}
	if s.LeastConn && s.Prio {
		c.idlef(position{s.Name, "leastconn", 0}, "leastconn has no effect while prio is on: keep one")
	} else if s.LeastConn && s.Hash != state.HashOff && explicit {
		c.idlef(position{s.Name, "hash", 0}, "hash has no effect while leastconn is on: keep one")
	}
	if s.Dummy && len(s.Servers) > 0 {
		c.warnf(position{s.Name, "dummy", 0}, "clients get the test page of dummy, and no server")
	}
	if most := s.ConnMax / 2; c.hasConnMax(s) && s.Idlers > most {
		c.warnf(position{s.Name, "idlers", 0}, "idlers %d: no more than %d are made, half of conn_max", s.Idlers, most)
	}
	if at := (position{s.Name, "timeout", 0}); s.Timeout < 1 {
		c.reportf(c.mentions(at), at, "timeout %d: no server can accept in time; write 1 or more", s.Timeout)
	}
}

// ownForwardingHeaders are the keys of the headers that pen sets after it has dropped the client's.
var ownForwardingHeaders = []string{"x-forwarded-for", "x-forwarded-proto", "x-real-ip"}

// sharedCookies warns about two services under one host name that would overwrite each other's
// cookie.
func (c *checkRun) sharedCookies(entry *state.Service) {
	owners := map[[3]string]string{} // service names, by a cookie's domain, path and name
	identity := func(h *state.HTTP, host string) [3]string {
		return [3]string{cmp.Or(h.CookieAttributes.Domain, host), cmp.Or(h.CookieAttributes.Path, "/"), h.Cookie}
	}
	unrouted := []*state.Service{entry} // these serve the paths of a host that no route takes
	for _, d := range entry.Diverts {
		unrouted = append(unrouted, c.View.Service(d.To))
	}
	for _, pattern := range entry.Routes.Patterns() {
		to := c.View.Target(entry.Routes[pattern])
		if !setsCookie(to) {
			continue
		}
		host, _ := state.SplitPattern(pattern)
		key := identity(&to.HTTP, host)
		_, whole := entry.Routes[host]
		for _, own := range unrouted {
			if !whole && setsCookie(own) && len(own.Servers) > 0 && identity(&own.HTTP, host) == key {
				owners[key] = own.Name
			}
		}
		if other := owners[key]; other != "" && other != to.Name && !shareCookie(to, c.View.Service(other)) {
			c.warnf(position{to.Name, "cookie", 0}, "service %s also sets the cookie %s for %s: use another name, or browsers lose their server", other, to.HTTP.Cookie, key[0])
		}
		owners[key] = to.Name
	}
}

// setsCookie reports whether s exists, and keeps clients on their servers by a cookie.
func setsCookie(s *state.Service) bool { return s != nil && s.HTTP.Cookie != "" && !s.HashesKey() }

// shareCookie reports whether two services accept each other's cookies, for which servers need names.
func shareCookie(a, b *state.Service) bool {
	unnamed := func(v state.Server) bool { return v.Usable() && v.Name == "" }
	return a.SharesCookie(b) && !slices.ContainsFunc(slices.Concat(a.Servers, b.Servers), unnamed)
}
