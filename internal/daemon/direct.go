package daemon

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"pen/internal/admin/metrics"
	"pen/internal/config"
	"pen/proxy"
	"pen/proxy/direct"
	"pen/state"
	"pen/vip"
)

// directService returns a service's configuration for direct server return; false if it does not
// use that.
func directService(l *config.Local, s *state.Service) (direct.Service, bool) {
	if !config.Direct(s) || s.Listen.Text == "" || s.Listen.Path() != "" {
		return direct.Service{}, false
	}
	c := direct.Service{Name: s.Name, Interface: s.DirectLink, Port: s.Listen.Addr.Port(), UDP: s.Protocol == state.UDP}
	c.Addrs = []netip.Addr{s.Listen.Addr.Addr()}
	if vips := virtualAddrs(l); len(vips) > 0 {
		if s.Listen.Bare() {
			c.Addrs = vips
		}
		c.Kernel = slices.Contains(vips, c.Addrs[0])
	}
	if c.Interface == direct.Auto {
		c.Interface = linkOf(l, c.Addrs[0])
	}
	return c, true
}

// linkOf returns the interface that `vip` names for an address, or else direct.Auto.
func linkOf(l *config.Local, a netip.Addr) string {
	i := slices.IndexFunc(l.VIPs, func(v config.VIP) bool { return v.Prefix.Addr() == a })
	if i < 0 || l.VIPs[i].Link == "" {
		return direct.Auto
	}
	return l.VIPs[i].Link
}

// setServerChoice fills in the servers and how they are chosen. The emergency and the abuse server
// follow the regular ones.
func (d *daemon) setServerChoice(c *direct.Service, s *state.Service) {
	directBalancer := d.proxy.DirectBalancer(s.Name)
	regular := len(s.Servers)
	for i := range s.Servers {
		c.Servers = append(c.Servers, serverAddr(&s.Servers[i]))
	}
	c.Servers = append(c.Servers, serverAddr(s.Emergency), serverAddr(s.Abuse))
	c.Choose = func(reachable func(int) bool) (direct.Choice, time.Time) {
		directTable, again := directBalancer.Table(func(i int) bool { return reachable(serverPosition(i, regular)) })
		return choice{directTable, regular}, again
	}
	if list := s.Tarpit; !list.None() {
		c.Tarpit = func(a netip.Addr) bool { return directBalancer.Permits(list, a) }
	}
}

// serverAddr is a server's address; invalid: none.
func serverAddr(s *state.Server) netip.Addr {
	if s == nil || s.IP.IsUnspecified() {
		return netip.Addr{}
	}
	return s.IP
}

// choice translates the proxy's server numbers into those of package direct.
type choice struct {
	*proxy.DirectTable
	regular int
}

func (c choice) Server(client netip.Addr, port uint16) int {
	switch i := c.DirectTable.Server(client, port); i {
	case proxy.Denied:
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

// kernelDropPorts returns the ports on virtual addresses that are forwarded directly, which the
// kernel must not answer.
func kernelDropPorts(l *config.Local, v *state.View) (all []vip.Port) {
	for _, s := range v.Services {
		if c, ok := directService(l, s); ok && c.Kernel {
			for _, a := range c.Addrs {
				all = append(all, vip.Port{Addr: a, UDP: c.UDP, Port: c.Port})
			}
		}
	}
	return all
}

// checkDirect returns an error if this machine can not do direct server return for a service.
func checkDirect(l *config.Local, s *state.Service) error {
	c, ok := directService(l, s)
	if !ok {
		return nil
	}
	return direct.Check(c)
}

// checkDirectChange runs checkDirect for the services whose dsr_if or listen address differs
// between now and v.
func (d *daemon) checkDirectChange(now, v *state.View) error {
	local := d.local.Load()
	var errs []error
	for _, s := range v.Services {
		if before := now.Service(s.Name); before != nil && before.DirectLink == s.DirectLink && before.Listen == s.Listen {
			continue
		}
		if err := checkDirect(local, s); err != nil {
			errs = append(errs, fmt.Errorf("dsr_if %s: %w", s.DirectLink, err))
		}
	}
	return errors.Join(errs...)
}

var errKernelAnswers = errors.New("dsr_if: without nf_tables this node's kernel would answer the clients itself")

// directTotalMetrics reports the totals over all services with dsr_if.
func (d *daemon) directTotalMetrics(m metrics.Sink) {
	if !slices.ContainsFunc(d.state.View().Services, func(s *state.Service) bool { _, ok := d.direct.Counters(s.Name); return ok }) {
		return
	}
	c := d.direct.Totals()
	m.Counter("process_direct_answers", c.Answers, "Answers to ARP and neighbour discovery for addresses of services.")
	m.Counter("process_direct_pieces", c.OrphanFragments, "Pieces of datagrams that came without their first.")
	m.Counter("process_direct_broken", c.Malformed, "Packets that are not what they say.")
	m.Counter("process_direct_standby", c.Standby, "Packets that came while this node may not pass them on.")
	m.Counter("process_direct_returned", c.Looped, "Packets that came from the server that would get them.")
	m.Counter("process_direct_dropped", c.Dropped, "Frames that could not be sent on.")
	m.Counter("process_direct_overflows", c.Overflows, "Frames that the kernel dropped because pen was too slow.")
	m.Counter("process_tarpit_connections", c.TarpitConns, "Connections that the tarpit has accepted.")
	m.Counter("process_tarpit_answers", c.TarpitReplies, "Answers to ARP and neighbour discovery of the tarpit.")
	m.Counter("process_tarpit_spared", c.TarpitLimited, "Answers of the tarpit that were too many.")
}
