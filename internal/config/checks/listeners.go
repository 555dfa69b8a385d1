package checks

import (
	"net/netip"
	"slices"

	"pen/internal/base/inet"
	"pen/internal/config"
	"pen/state"
)

// listeners checks the listen addresses, mainly for conflicts between services.
func (c *checkRun) listeners() {
	for i, s := range c.View.Services {
		at := position{s.Name, "listen", 0}
		if s.Listen.Text == "" {
			continue
		}
		for _, other := range c.View.Services[:i] {
			c.sharedListener(at, s, other)
		}
		if s.Protocol == state.UDP && s.Listen.Path() != "" {
			c.errorf(at, "%s is a path: a service with protocol udp listens on a port", s.Listen.Text)
		}
		c.port(at, s.Listen.Text, s.Listen)
		c.notVirtual(at, s.Listen)
		c.onlyLinkLocal(at, s.Listen)
		c.severalPorts(s)
	}
	c.portLimit()
}

// sharedListener reports s if it listens where another service does.
func (c *checkRun) sharedListener(at position, s, other *state.Service) {
	if s.HasSeveralPorts() || other.HasSeveralPorts() {
		s, other = onSharedPort(s, other)
	}
	if p, q := s.Listen.Addr.Port(), other.Listen.Addr.Port(); p != q && p != 0 && q != 0 {
		return // 0 is a path, or all ports
	}
	if (s.Protocol == other.Protocol && c.listenersConflict(s.Listen, other.Listen)) || c.overlap(s, other) {
		remedy, all := "", netip.IPv6Unspecified()
		if c.mentions(at) && (s.Listen.Addr.Addr() == all) != (other.Listen.Addr.Addr() == all) { // only for statements, since a command's reply must not change
			remedy = "; [::] covers IPv4 too, so one service is enough"
		}
		c.errorf(at, "%s is already used by service %s%s", s.Listen.Text, other.Name, remedy)
	}
}

// addrsConflict reports whether two listeners can not both be bound.
func addrsConflict(a, b state.Listen) bool {
	if a.Path() != "" || b.Path() != "" {
		return a.Path() == b.Path()
	}
	if a.Text == "" || b.Text == "" || a.Addr.Port() != b.Addr.Port() || a.Addr.Port() == 0 {
		return false
	}
	return inet.Covers(a.Addr.Addr(), b.Addr.Addr()) || inet.Covers(b.Addr.Addr(), a.Addr.Addr())
}

// onSharedPort applies OnPort to both services, with the first port that they share. If they share
// none, it returns them unchanged.
func onSharedPort(a, b *state.Service) (_, _ *state.Service) {
	for port := range a.ListenPorts() {
		if b.HasPort(port) {
			return config.OnPort(a, port), config.OnPort(b, port)
		}
	}
	return a, b
}

// portLimit reports the service with the most ports, if all together have too many.
func (c *checkRun) portLimit() {
	var most *state.Service
	total := 0
	for _, s := range c.View.Services {
		if s.Listen.Text == "" {
			continue
		}
		total += 1 + s.FurtherPorts.Len()
		if most == nil || s.FurtherPorts.Len() > most.FurtherPorts.Len() {
			most = s
		}
	}
	if total > state.MaxPorts {
		c.errorf(position{most.Name, "listen", 0}, "the services listen on %d ports together, and at most %d are allowed", total, state.MaxPorts)
	}
}

// severalPorts checks a service with several ports. It reports the settings that do not work there, and
// servers without a port if the service has http or routes.
func (c *checkRun) severalPorts(s *state.Service) {
	if !s.HasSeveralPorts() {
		return
	}
	if config.Direct(s) {
		c.errorf(position{s.Name, "dsr_if", 0}, "dsr_if does not work with several ports: name one port, or the address alone for every port")
	}
	if s.Survive {
		c.errorf(position{s.Name, "survive", 0}, "survive does not work with several ports: write `no survive`, or give each port its own service")
	}
	for _, p := range c.Local.Peers {
		if at := config.OnPort(s, p.Addr.Port()); at != s {
			c.port(position{s.Name, "listen", 0}, at.Listen.Text, at.Listen)
			break
		}
	}
	obstacle := "routes"
	switch {
	case s.HTTP.Heads:
		obstacle = "http"
	case len(s.Routes) == 0 && len(c.entriesOf[s.Name]) == 0:
		return
	}
	refuse := func(at position, what string) {
		c.errorf(at, "%s has no port, and so would get the one that each client used; that does not work with %s: give it a port", what, obstacle)
	}
	for _, d := range s.Discoveries.Sorted() {
		if d.SamePort {
			refuse(position{s.Name, "discover " + d.Name, 0}, "discover "+d.Name)
		}
	}
	s = s.Configured().ByNumber()
	for _, i := range []int{state.Emergency, state.Abuse} {
		if v := s.Server(i); v != nil && v.SamePort {
			refuse(position{s.Name, config.SlotName(i), 0}, "the "+config.SlotName(i)+" server")
		}
	}
	if i := slices.IndexFunc(s.Servers, func(v state.Server) bool { return v.SamePort }); i >= 0 {
		refuse(position{s.Name, "server", i}, config.SlotName(i))
	}
}

// listenersConflict reports whether any bound addresses of two listeners conflict.
func (c *checkRun) listenersConflict(one, other state.Listen) bool {
	for _, l := range c.Local.BoundAddrs(one) {
		if slices.ContainsFunc(c.Local.BoundAddrs(other), func(m state.Listen) bool { return addrsConflict(l, m) }) {
			return true
		}
	}
	return false
}

// port reports a listener on the cluster port.
func (c *checkRun) port(at position, named string, l state.Listen) {
	if !c.Local.Clustered() || l.Path() != "" {
		return
	}
	for _, p := range c.Local.Peers {
		if c.listenersConflict(l, state.Listen{Text: p.Addr.String(), Addr: p.Addr}) {
			c.errorf(at, "%s conflicts with the cluster port %d", named, p.Addr.Port())
			return
		}
	}
}

// onlyLinkLocal warns about a listener that has no address to which it could be bound.
func (c *checkRun) onlyLinkLocal(at position, l state.Listen) {
	canBind := func(b state.Listen) bool { return !inet.NeedsZone(b.Addr.Addr()) }
	if s := c.View.Service(at.service); s != nil && !config.Direct(s) && !slices.ContainsFunc(c.Local.BoundAddrs(l), canBind) {
		c.warnf(at, "pen cannot listen on a link-local address alone: write listen :::%d", l.Addr.Port())
	}
}

// notVirtual warns about a listener that does not move with the virtual addresses.
func (c *checkRun) notVirtual(at position, l state.Listen) {
	ip := l.Addr.Addr()
	if len(c.Local.VIPs) == 0 ||
		!c.Local.Clustered() ||
		l.Path() != "" ||
		l.Bare() ||
		ip.IsUnspecified() ||
		c.Local.IsVirtual(ip) {
		return
	}
	if s := c.View.Service(at.service); s != nil && s.ServeStandby && ip.IsLoopback() {
		return // every node serves it
	}
	c.warnf(at, "%s is not a virtual address: it does not move to another node", l.Text)
}
