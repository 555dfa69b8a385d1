package config

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/inet"
	"pen/state"
)

// checks holds the state of the semantic checks, which find settings that parse but are invalid or
// probably unintended. The checks of a feature are in that feature's file.
type checks struct {
	Checker
	*Plan
	positions map[position]Pos
	broken    bool // earlier errors may have dropped some settings
	findings  Report
}

// position identifies a setting. checks.positions maps it to the last statement that set it.
type position struct {
	service, word string
	index         int
}

func positionsOf(statements []Statement) map[position]Pos {
	all, seen := map[position]Pos{}, map[string]int{}
	called := map[string]int{} // servers by service and name
	for _, s := range statements {
		p := position{service: s.Service, word: s.Keyword.Name}
		if !s.Keyword.PerService {
			p.service = ""
		}
		switch {
		case p.word == "server" && len(s.Args) > 0:
			p.index = s.Args[0].Int
			if i, found := called[p.service+" "+s.Args[0].Text]; found {
				p.index = i
			}
			for i := 1; i+1 < len(s.Args); i += 2 {
				if s.Args[i].Text == "name" {
					called[p.service+" "+s.Args[i+1].Text] = p.index
				}
			}
		case p.word == "acl" && len(s.Args) > 0:
			p = listPosition(s.Args[0].list())
		case p.word == "route" && len(s.Args) > 0:
			p.word += " " + s.pattern()
		case s.Keyword.Repeatable:
			p.index = seen[p.word]
			seen[p.word]++
		}
		all[p] = s.Pos
	}
	return all
}

func (c *checks) add(severity string, at position, what string, args ...any) {
	pos := c.positions[at]
	if at.service != "" && at.service != state.DefaultService {
		what = "service " + at.service + ": " + what
	}
	c.findings = append(c.findings, Finding{
		File: pos.File, Line: pos.Line, Column: pos.Column, Severity: severity, What: fmt.Sprintf(what, args...),
	})
}

func (c *checks) errorf(at position, what string, args ...any) {
	c.add(SeverityError, at, what, args...)
}

func (c *checks) warnf(at position, what string, args ...any) {
	c.add(SeverityWarning, at, what, args...)
}

// noEffect warns about each of the options that is set although it has no effect without the
// setting named by without.
func (c *checks) noEffect(s *state.Service, without string, options ...state.Option) {
	d := state.Defaults()
	for _, o := range options {
		if s.Get(o) != d.Get(o) {
			c.warnf(position{s.Name, o.String(), 0}, "%v has no effect without %s", o, without)
		}
	}
}

func (c *checks) run(statements []Statement) {
	if !c.Listening() && !c.broken {
		what := "no listener: nothing says where clients are waited for"
		if c.Local.Clustered() { // the first leader seeds the cluster's settings
			what += "; all nodes have the same file, also a witness, which opens none"
		}
		c.errorf(position{}, what)
	}
	c.cluster()
	c.listeners()
	c.services()
	c.control()
	c.httpPort("metrics", c.Local.Metrics)
	c.httpPort("web", c.Local.Web)
	c.logs()
	if c.Needs != nil {
		c.addProblems(c.Needs(&c.Local, c.View))
	}
	c.limits()
	c.duplicates(statements)
	for _, s := range statements {
		if s.Keyword.noEffect != nil && !s.quiet {
			if instead := s.Keyword.noEffect(&s); instead != "" {
				at := position{word: s.Text}
				c.positions[at] = s.Pos
				c.warnf(at, "%q does nothing: %s", s.Text, instead)
			}
			continue
		}
		if s.Keyword.Kind == KindIgnored && !s.No && !s.quiet {
			at := position{word: s.Text}
			c.positions[at] = s.Pos
			c.warnf(at, "%q does nothing; remove it", s.Text)
		}
	}
}

// services runs the checks of each service, and those of the access lists.
func (c *checks) services() {
	for _, s := range c.View.Services {
		c.servers(s)
		c.modes(s)
		c.proxyHeader(s)
		c.resolve(s)
		c.tls(s)
		c.serverTLS(s)
		c.files(s)
		c.direct(s)
		c.health(s)
		c.clientLimits(s)
		c.queue(s)
		c.http(s)
		c.answers(s)
		c.routes(s)
		c.transparent(s)
		c.localPorts(s)
		c.reachability(s)
		c.sameMachines(s)
		c.follow(s)
		c.specialServers(s)
	}
	c.lists()
}

// files checks the files that a service names.
func (c *checks) files(s *state.Service) {
	if c.Files == nil || c.broken {
		return
	}
	for _, p := range c.Files(s) {
		c.add(p.severity(), position{s.Name, p.Keyword, 0}, "%v", p.Err)
	}
}

// listeners checks the listen addresses, mainly for conflicts between services.
func (c *checks) listeners() {
	routed := c.View.RoutedTo()
	for i, s := range c.View.Services {
		at := position{s.Name, "listen", 0}
		if s.Listen.Text == "" {
			if len(s.Servers) > 0 && c.Listening() && !routed[s.Name] {
				c.warnf(at, "servers but no listener")
			}
			continue
		}
		for _, other := range c.View.Services[:i] {
			if s.Protocol == other.Protocol && c.listenersConflict(s.Listen, other.Listen) || c.overlap(s, other) {
				c.errorf(at, "%s is where service %s listens already", s.Listen.Text, other.Name)
			}
		}
		if s.Protocol == state.UDP && s.Listen.Path() != "" {
			c.errorf(at, "%s is a path: a service with protocol udp listens on a port", s.Listen.Text)
		}
		c.port(at, s.Listen.Text, s.Listen)
		c.notVirtual(at, s.Listen)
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
	return covers(a.Addr.Addr(), b.Addr.Addr()) || covers(b.Addr.Addr(), a.Addr.Addr())
}

// covers reports whether a listener on a receives traffic for b. The IPv6 wildcard address includes
// IPv4.
func covers(a, b netip.Addr) bool {
	return a == b || (a.IsUnspecified() && (a.Is6() || b.Is4()))
}

func (c *checks) servers(s *state.Service) {
	if len(s.Servers) == 0 && s.Listen.Text != "" && !c.broken && !s.Serverless() && s.HTTP.ErrorPage == "" {
		c.warnf(position{s.Name, "listen", 0}, "no servers: clients will be closed")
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
		if s.Resolve > 0 && IsHostName(server.Address) {
			continue // servers that share a name get different addresses from it
		}
		if other, twice := first[t]; twice {
			c.warnf(at, "server %d is the same as server %d", i, other)
			continue
		}
		first[t] = i
	}
}

// hasConnMax reports whether a service has a fixed conn_max rather than auto. In a plan for a new
// node, a service shows the legacy default until DefaultLimits are applied at start.
func (c *checks) hasConnMax(s *state.Service) bool {
	return s.ConnMax > 0 && !slices.Contains(c.DefaultLimits, state.Set{Service: s.Name, Option: state.OptConnMax, Value: state.Int(0)})
}

// mentions reports whether any statement set the setting.
func (c *checks) mentions(at position) bool { _, explicit := c.positions[at]; return explicit }

// server checks one slot.
func (c *checks) server(s *state.Service, server *state.Server, at position, i int) {
	switch {
	case *server == (state.Server{}) && !c.mentions(at):
		return // a gap in the numbers
	case server.Address == (state.Address{}):
		c.warnf(at, "server %d has no address", i)
	case !server.Path() && server.IP.IsValid() && !server.IP.IsUnspecified() && server.Port == 0 && !Direct(s):
		c.warnf(at, "server %d has port 0 and is never used", i)
	}
	if server.Soft < 0 {
		c.warnf(at, "server %d max %d: it counts as always full", i, server.Soft)
	}
	c.list(at, fmt.Sprintf("server %d acl", i), server.ACL)
	c.serverIsPen(s, server, at, fmt.Sprintf("server %d", i))
}

// serverIsPen reports a server that is one of pen's own ports.
func (c *checks) serverIsPen(of *state.Service, server *state.Server, at position, what string) {
	if !server.Usable() {
		return
	}
	if of.Protocol == state.UDP && server.Path() {
		c.errorf(at, "%s is a path: a service with protocol udp has servers with a port", what)
	}
	for _, s := range c.View.Services {
		if s.Protocol == of.Protocol && c.isOwnListener(server, s.Listen) {
			c.errorf(at, "%s is pen's own listener %s", what, s.Listen.Text)
		}
	}
	if of.Protocol == state.UDP {
		return
	}
	if l, ok := ownAddress(c.Local.Control); ok && serverIsListener(server, l) {
		c.errorf(at, "%s is pen's own control port %s", what, l.Text)
	}
	if l, ok := ownAddress(c.Local.Metrics); ok && serverIsListener(server, l) {
		c.errorf(at, "%s is pen's own port for metrics %s", what, l.Text)
	}
	if l, ok := ownAddress(c.Local.Web); ok && serverIsListener(server, l) {
		c.errorf(at, "%s is pen's own port for browsers %s", what, l.Text)
	}
}

// serverIsListener reports whether connections to the server would arrive at l.
func serverIsListener(server *state.Server, l state.Listen) bool {
	if server.Path() || l.Path() != "" {
		return server.Path() && server.Host == l.Path()
	}
	if l.Text == "" || server.Port != l.Addr.Port() {
		return false
	}
	ip := l.Addr.Addr()
	return ip == server.IP || (ip.IsUnspecified() && server.IP.IsLoopback() && (ip.Is6() || server.IP.Is4()))
}

// ownAddress parses the address of the control, metrics or web port, if that is possible without
// DNS. A bare port is on loopback.
func ownAddress(text string) (state.Listen, bool) {
	spec, err := parseListen(text)
	if text == "" || err != nil {
		return state.Listen{}, false
	}
	l := state.Listen{Text: text}
	if spec.path != "" {
		return l, true
	}
	host := netip.AddrFrom4([4]byte{127, 0, 0, 1})
	switch {
	case spec.host == "localhost":
	case strings.HasPrefix(text, "*:"):
		host = netip.IPv4Unspecified()
	case spec.host != "":
		var ok bool
		if host, ok = inet.ParseAddr(spec.host); !ok {
			return l, false
		}
	}
	l.Addr = netip.AddrPortFrom(host, uint16(spec.port))
	return l, true
}

func (c *checks) modes(s *state.Service) {
	usable := func(s state.Server) bool { return s.Usable() && s.Weight > 0 }
	weighted := 0
	for _, server := range s.Servers {
		if usable(server) {
			weighted++
		}
	}
	at := position{s.Name, "weight", 0}
	if s.Weight && weighted == 0 && len(s.Servers) > 0 {
		c.warnf(at, "weight is on and no server has a weight: none will be chosen")
	}
	c.neverChosen(s)
	if s.Weight && s.Prio {
		c.warnf(at, "weight has no effect while prio is on")
	}
	_, explicit := c.positions[position{s.Name, "hash", 0}]
	if s.Hash != state.HashOff && (s.Weight || s.Prio) && (explicit || !c.Local.Clustered()) {
		c.warnf(position{s.Name, "hash", 0}, "hash has no effect while weight or prio is on")
	}
	if at := (position{s.Name, "dummy", 0}); s.Dummy && s.Protocol == state.UDP {
		c.warnf(at, "dummy has no effect on datagrams")
	} else if s.Dummy && len(s.Servers) > 0 {
		c.warnf(at, "clients get the test page of dummy, and no server")
	}
	if at := (position{s.Name, "idlers", 0}); s.Idlers > 0 && s.Protocol == state.UDP {
		c.warnf(at, "idlers has no effect on datagrams")
	} else if most := s.ConnMax / 2; c.hasConnMax(s) && s.Idlers > most {
		c.warnf(at, "idlers %d: no more than %d are made, half of conn_max", s.Idlers, most)
	}
	if s.Timeout < 1 {
		c.warnf(position{s.Name, "timeout", 0}, "timeout %d: no server can accept in time", s.Timeout)
	}
}

// specialServers checks the emergency and the abuse server.
func (c *checks) specialServers(s *state.Service) {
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

// control reports a control port that is open to everyone or can not be bound.
func (c *checks) control() { c.ownPort("control", c.Local.Control) }

// httpPort does the same for the metrics and web ports.
func (c *checks) httpPort(word, text string) {
	if text == "" {
		return
	}
	at := position{"", word, 0}
	if err := checkPort(text); err != nil {
		c.errorf(at, "%s: %v", word, err)
		return
	}
	c.ownPort(word, text)
	l, ok := ownAddress(text)
	if other, known := ownAddress(c.Local.Control); ok && known && other.Path() == "" && addrsConflict(l, other) {
		c.errorf(at, "%s %s is where the control port is", word, text)
	}
	if other, known := ownAddress(c.Local.Metrics); word != "metrics" && ok && known && addrsConflict(l, other) {
		c.errorf(at, "%s %s is where the metrics are; %s has them, too, at /metrics", word, text, word)
	}
}

// ownPort checks the address of the control, metrics or web port.
func (c *checks) ownPort(word, text string) {
	at := position{"", word, 0}
	if text == "" {
		return
	}
	if _, err := parseListen(text); err != nil {
		c.errorf(at, "%s: %v", word, err)
		return
	}
	l, ok := ownAddress(text)
	if !ok || l.Path() != "" {
		return
	}
	if list := c.View.List(c.View.Global.ControlACL); !l.Addr.Addr().IsLoopback() && list != nil && len(list.Entries) == 0 {
		c.errorf(at, "%s %s is open to the network, and control_acl is list %v, which is empty", word, text, c.View.Global.ControlACL)
	}
	for _, s := range c.View.Services {
		if s.Protocol == state.TCP && slices.ContainsFunc(c.boundAddrs(s.Listen), func(other state.Listen) bool { return addrsConflict(l, other) }) {
			c.errorf(at, "%s %s is where service %s listens", word, text, s.Name)
		}
	}
	if c.isVIP(l.Addr.Addr()) {
		c.errorf(at, "%s %s is on a virtual address, which is not always this node's", word, text)
	}
	if c.Local.Clustered() && slices.ContainsFunc(c.Local.Peers, func(p Peer) bool { return addrsConflict(l, state.Listen{Text: text, Addr: p.Addr}) }) {
		c.errorf(at, "%s %s is where the nodes of the cluster talk to each other", word, text)
	}
}

// limits checks that this process can hold the configured number of connections.
func (c *checks) limits() {
	if c.Fits == nil {
		return
	}
	if err := c.Fits(c.View); err != nil {
		c.errorf(position{state.DefaultService, "conn_max", 0}, "%v", err)
	}
}

func (c *checks) addProblems(all []Problem) {
	for _, p := range all {
		c.add(p.severity(), position{service: p.Service, word: p.Keyword, index: p.Index}, "%v", p.Err)
	}
}
