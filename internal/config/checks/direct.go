package checks

import (
	"cmp"
	"strconv"

	"pen/internal/base/inet"
	"pen/internal/config"
	"pen/state"
)

// direct checks a service with direct server return, and reports DSR-only settings in other
// services.
func (c *checkRun) direct(s *state.Service) {
	listen := position{s.Name, "listen", 0}
	if !config.Direct(s) {
		if s.Listen.Text == s.Listen.Addr.Addr().String() {
			c.errorf(listen, "listen %s: expected a port after the address; only with dsr_if an address alone means every port", s.Listen.Text)
		}
		c.listExists(position{s.Name, "tarpit_acl", 0}, "tarpit_acl", s.Tarpit, "be held")
		return
	}
	c.directListen(s, listen)
	at := position{s.Name, "dsr_if", 0}
	if s.TLS.Enabled() {
		c.errorf(at, "dsr_if: packets go to the servers as they are, so TLS is for the servers: remove %s", tlsKeyword(s))
	}
	for i := range s.Servers {
		c.directServer(s, i)
	}
	if s.Emergency != nil && config.CanHold(c.Local.Peers, s.Emergency.IP) {
		c.warnf(position{s.Name, "emergency", 0}, "emergency: %s", config.DirectToNode)
	}
	c.tarpit(s)
}

// tarpit checks that tarpit_acl exists and does not match every address.
func (c *checkRun) tarpit(s *state.Service) {
	at := position{s.Name, "tarpit_acl", 0}
	c.listExists(at, "tarpit_acl", s.Tarpit, "be held")
	if list := c.View.List(s.Tarpit); list != nil && len(list.Entries) == 0 {
		c.errorf(at, "tarpit_acl: access list %v is empty, so it permits everybody: pen would answer for every address of the segment", s.Tarpit)
	}
}

// directListen checks the listen address of a DSR service.
func (c *checkRun) directListen(s *state.Service, at position) {
	l := s.Listen
	if l.Text == "" {
		return
	}
	switch {
	case l.Path() != "":
		c.errorf(at, "%s is a path: with dsr_if a service listens on an address", l.Text)
	case l.Bare() && len(c.Local.VIPs) > 0:
	case !l.Addr.IsValid() || l.Addr.Addr().IsUnspecified():
		c.errorf(at, "listen %s: with dsr_if name the address that the servers have, too: listen ADDRESS:PORT, or ADDRESS alone for every port", l.Text)
	case c.Local.Clustered() && !c.Local.IsVirtual(l.Addr.Addr()):
		c.errorf(at, "listen %s: with dsr_if the nodes of a cluster listen on an address of vip; all of them would answer for this one", l.Text)
	}
}

// overlap reports whether two services, at least one with DSR, claim the same packets; DSR takes
// them before the kernel does. A single-port and an all-ports service may share an address if both
// use DSR.
func (c *checkRun) overlap(s, other *state.Service) bool {
	if (!config.Direct(s) && !config.Direct(other)) || s.Protocol != other.Protocol {
		return false
	}
	one, two := s.Listen.Addr, other.Listen.Addr
	if !one.IsValid() ||
		!two.IsValid() ||
		(one.Port() != 0 && two.Port() != 0) ||
		one.Port() == two.Port() {
		return one == two && one.IsValid()
	}
	return (!config.Direct(s) || !config.Direct(other)) &&
		(inet.Covers(one.Addr(), two.Addr()) ||
			inet.Covers(two.Addr(), one.Addr()) ||
			(other.Listen.Bare() && c.Local.IsVirtual(one.Addr())))
}

func (c *checkRun) directServer(s *state.Service, i int) {
	server, at := &s.Servers[i], position{s.Name, "server", i}
	switch {
	case server.Path():
		c.errorf(at, "server %d is a path: with dsr_if packets go to other machines", i)
	case c.addresses.IsDirectAddress(s, server.IP):
		c.errorf(at, "server %d is the address that clients talk to: name the server's own address", i)
	case config.CanHold(c.Local.Peers, server.IP):
		c.warnf(at, "server %s: %s", cmp.Or(server.Name, strconv.Itoa(i)), config.DirectToNode)
	case server.Port != 0 && s.Listen.Addr.Port() != 0 && server.Port != s.Listen.Addr.Port():
		c.warnf(at, "server %d port %d: with dsr_if packets arrive at port %d", i, server.Port, s.Listen.Addr.Port())
	}
	if server.Backup == state.BackupSticky {
		c.warnf(at, "server %d: sticky has no effect with dsr_if: connections to a backup are reset when a preferred server is back; remove sticky, or dsr_if to keep them", i)
	}
}
