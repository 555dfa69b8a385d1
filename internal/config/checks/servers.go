package checks

import (
	"fmt"
	"runtime"
	"slices"

	"pen/internal/config"
	"pen/state"
)

func (c *checkRun) servers(s *state.Service) {
	c.discoveries(s)
	s = s.Configured()
	c.ignoredPrio(s)
	if !s.HasServers() && s.Listen.Text != "" && !c.broken && !s.Serverless() && s.HTTP.ErrorPage == "" {
		c.warnf(position{s.Name, "listen", 0}, "no servers: no client can be served")
	}
	type target struct {
		address string
		port    uint16
	}
	first := map[target]int{}
	for i := range s.Servers {
		server, at := &s.Servers[i], position{s.Name, "server", i}
		c.server(s, server, at, i)
		if !server.Usable() {
			continue
		}
		t := target{server.IP.String(), server.Port}
		if server.Path() {
			t = target{address: server.Host}
		}
		if s.Resolve > 0 && config.IsHostName(server.Address) {
			continue // servers that share a name get different addresses from it
		}
		if other, twice := first[t]; twice {
			c.warnf(at, "server %d is the same as server %d", i, other)
			continue
		}
		first[t] = i
	}
}

// ignoredPrio reports a server's prio in a service that does not balance by prio. Backups are exempt, since
// every method ranks them by prio. While all servers have the same prio, the method makes no difference.
func (c *checkRun) ignoredPrio(s *state.Service) {
	i := slices.IndexFunc(s.Servers, func(v state.Server) bool { return v.Prio != 0 && v.Backup == state.BackupOff })
	if i < 0 || s.Prio {
		return
	}
	ranks := slices.ContainsFunc(s.Servers, func(v state.Server) bool {
		return hasAddress(&v) && v.Backup == state.BackupOff && v.Prio != s.Servers[i].Prio
	})
	if config.Direct(s) {
		c.mismatchf(ranks, position{s.Name, "server", i}, "a server's prio has no effect with dsr_if, unless it is a backup: remove it, or write `backup`")
	} else {
		c.mismatchf(ranks, position{s.Name, "server", i}, "a server's prio has no effect, so all servers get clients: add `balance prio`")
	}
}

// hasAddress reports whether a slot has a server. Unlike Usable, it does not depend on a lookup, and neither
// may a strict finding.
func hasAddress(v *state.Server) bool { return v.Address != (state.Address{}) }

// hasConnMax reports whether a service has a fixed conn_max rather than auto. In a plan for a new
// node, a service shows the legacy default until DefaultLimits are applied at start.
func (c *checkRun) hasConnMax(s *state.Service) bool {
	return s.ConnMax > 0 &&
		!slices.Contains(c.DefaultLimits, state.Set{Service: s.Name, Option: state.OptConnMax, Value: state.Int(0)})
}

// server checks one slot.
func (c *checkRun) server(s *state.Service, server *state.Server, at position, i int) {
	switch {
	case *server == (state.Server{}) && !c.mentions(at):
		return // a gap in the numbers
	case server.Address == (state.Address{}):
		c.warnf(at, "server %d has no address", i)
	case !server.Path() && server.HasIP() && !server.IP.IsUnspecified() && server.Port == 0 && !config.Direct(s):
		c.warnf(at, "server %d has port 0 and is never used", i)
	}
	if server.Soft < 0 {
		c.warnf(at, "server %d max %d: it counts as always full", i, server.Soft)
	}
	if server.Backup == state.BackupOn && s.Protocol == state.UDP && s.Health.Check == "" && !config.Direct(s) {
		c.warnf(at, "server %d is a backup without a health check: its clients lose datagrams in trying a failed server; add `health`, or write `backup sticky`", i)
	}
	c.list(at, fmt.Sprintf("server %d acl", i), server.ACL)
	if server.ACL != state.Numbered(0) && withAddresses(&setting{s, "server", c}) != "" {
		c.refusef(at, "a server's acl has no effect on a Unix socket, whose clients have no address: remove it, or use proxy_in")
	}
	c.serverIsPen(s, server, at, fmt.Sprintf("server %d", i))
}

// serverIsPen reports a server that is one of pen's own ports.
func (c *checkRun) serverIsPen(of *state.Service, server *state.Server, at position, what string) {
	if !server.Usable() {
		return
	}
	if of.Protocol == state.UDP && server.Path() {
		c.errorf(at, "%s is a path: a service with protocol udp has servers with a port", what)
	}
	for _, port := range c.addresses.OwnPortsAt(of, server) {
		c.errorf(at, "%s is %s", what, port)
	}
}

// specialServers checks the emergency and the abuse server.
func (c *checkRun) specialServers(s *state.Service) {
	if s.Emergency != nil {
		at := position{s.Name, "emergency", 0}
		if s.Stubborn {
			c.warnf(at, "the emergency server is never used while stubborn is on")
		}
		c.serverIsPen(s, s.Emergency, at, "the emergency server")
	}
	if s.Abuse != nil {
		at := position{s.Name, "abuse", 0}
		if list := c.View.List(s.ClientACL); list != nil && len(list.Entries) == 0 {
			c.warnf(at, "the abuse server is never used: client_acl is list %v, which denies nobody", s.ClientACL)
		}
		c.serverIsPen(s, s.Abuse, at, "the abuse server")
	}
}

// discoveries reports server slots that belong to two `discover` lines, or to such a line and a server.
func (c *checkRun) discoveries(s *state.Service) {
	all, servers := s.Discoveries.Sorted(), s.Configured().Servers
	for i, d := range all {
		at := position{s.Name, "discover " + d.Name, 0}
		if j := slices.IndexFunc(all[:i], func(other state.Discovery) bool { return other.Has(d.First) }); j >= 0 {
			c.errorf(at, "%s: slot %d also belongs to discover %s: give each name its own slots", at.word, d.First, all[j].Name)
		}
		for slot := d.First; slot <= min(d.Last, len(servers)-1); slot++ {
			if servers[slot] != (state.Server{}) {
				c.errorf(at, "%s: server %d is within slots %d-%d, which are filled from DNS: give it another number", at.word, slot, d.First, d.Last)
			}
		}
	}
}

// renumberedSlots reports a `discover` range that includes a slot whose server has been renumbered.
// Only a command can cause this, since a reload moves the server out of the range.
func (c *checkRun) renumberedSlots(s *state.Service) {
	for _, d := range s.Discoveries.Sorted() {
		for slot := d.First; slot <= min(d.Last, len(s.Numbers)-1); slot++ {
			if s.Numbers.Of(slot) != slot {
				c.errorf(position{s.Name, "discover " + d.Name, 0}, "discover %s: slot %d is reserved since servers were renumbered: omit slots, or add the line to the file", d.Name, slot)
				break
			}
		}
	}
}

// queue warns about a queue that could take all connection slots.
func (c *checkRun) queue(s *state.Service) {
	if c.hasConnMax(s) && s.Queue.Places >= s.ConnMax {
		c.warnf(position{s.Name, "queue", 0}, "queue %d: each queued client also uses one of the %d slots of conn_max", s.Queue.Places, s.ConnMax)
	}
}

// transparent reports `transparent` on a system other than Linux.
func (c *checkRun) transparent(s *state.Service) {
	if s.Transparent && runtime.GOOS != "linux" {
		c.errorf(position{s.Name, "transparent", 0},
			"transparent: only Linux lets a program connect from an address that is not its own; the servers see pen's, or that of source")
	}
}
