package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/direct"
	"pen/proxy/internal/backend"
	"pen/state"
)

// DirectServers fills in the servers of c, and how they are chosen, from the service c.Name
// as it is configured now. The emergency and the abuse server follow the regular ones. It reports
// whether there is such a service.
func (p *Proxy) DirectServers(c *direct.Service) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := p.frontend(c.Name)
	if f == nil {
		return false
	}
	s, balancer := f.backend.Spec(), f.backend.DirectBalancer()
	regular := len(s.Servers)
	for i := range s.Servers {
		c.Servers = append(c.Servers, serverAddr(&s.Servers[i]))
	}
	c.Servers = append(c.Servers, serverAddr(s.Emergency), serverAddr(s.Abuse))
	c.Choose = func(reachable func(int) bool) (direct.Choice, time.Time) {
		table, again := balancer.Table(func(i int) bool { return reachable(serverPosition(i, regular)) })
		return directChoice{table, regular}, again
	}
	if list := s.Tarpit; !list.None() {
		c.Tarpit = func(a netip.Addr) bool { return balancer.Permits(list, a) }
	}
	return true
}

// serverAddr returns a server's IP address. It returns the zero Addr if s is nil or has no address.
func serverAddr(s *state.Server) netip.Addr {
	if s == nil || !s.HasIP() || s.IP.IsUnspecified() {
		return netip.Addr{}
	}
	return s.IP
}

// directChoice translates the indexes of servers into those of package direct.
type directChoice struct {
	table   *backend.DirectTable
	regular int
}

// Server implements direct.Choice.
func (c directChoice) Server(client netip.Addr, port uint16) int {
	switch i := c.table.Server(client, port); i {
	case backend.Denied:
		return direct.Denied
	case state.None:
		return direct.NoServer
	default:
		return serverPosition(i, c.regular)
	}
}

// serverPosition returns a server's index in direct.Service.Servers.
func serverPosition(i, regular int) int {
	switch i {
	case state.Emergency:
		return regular
	case state.Abuse:
		return regular + 1
	}
	return i
}
