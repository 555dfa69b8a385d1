package checks

import (
	"cmp"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// checkName returns the kind of a service's health check.
func checkName(s *state.Service) string {
	name, _, _ := strings.Cut(s.Health.Check, " ")
	return name
}

// health reports health checks that cannot succeed, and settings that rely on a check in a service that
// has none.
func (c *checkRun) health(s *state.Service) {
	h, check := s.Health, config.HealthCheckOf(s)
	if check == nil {
		if i := slices.IndexFunc(s.Servers, hasHealthPort); i >= 0 {
			c.mismatchf(true, position{s.Name, "server", i}, "health_port of a server has no effect without health")
		}
		if s.Health.Check == "" && !config.Direct(s) && samePortServers(s) > 1 {
			c.mismatchf(true, position{s.Name, "listen", 0}, "without health, only a failure at port %d can take a server out, "+
				"so clients of the other ports keep going to a dead one: add `health`, with `health_port` if that port may be closed; `health none` accepts the risk", s.Listen.Addr.Port())
		}
		return
	}
	at, name := position{s.Name, "health", 0}, checkName(s)
	switch udp := s.Protocol == state.UDP; {
	case check.Program() != "" || allHaveHealthPort(s):
	case udp && check.Network(udp) != "udp":
		c.warnf(at, "health %s connects by TCP to servers of a service with protocol udp: name a TCP port with health_port, or use health udp or dns", name)
	case !udp && check.Network(udp) == "udp":
		c.warnf(at, "health udp sends datagrams to servers of a service with protocol tcp: name a UDP port with health_port")
	}
	if check.UsesTLS() && c.sendsPlainHTTP(s) && checksClientsPort(s) {
		fix := "add `ssl_servers verify`"
		if !(&setting{Service: s, all: c}).someListener(func(l *state.Service) bool { return l.TLS.Enabled() }) {
			fix = "remove `http` if the clients' TLS should pass through; otherwise " + fix
		}
		c.warnf(at, "health %s uses TLS at a port to which requests go without it: %s, or name the check's port with health_port", name, fix)
	}
	if h.SinglePrimary && name == "tcp" && h.Check != name { // a promoted replica would stay out
		c.errorf(position{s.Name, "single_primary", 0}, "single_primary does not work with health tcp SEND EXPECT, which cannot tell a replica from a failed server: "+
			"use redis primary, postgres primary, http or exec")
	}
	if at := (position{s.Name, "health_all_down", 0}); h.SinglePrimary && h.AllDown == state.AllDownServe && c.mentions(at) {
		c.idlef(at, "health_all_down serve has no effect with single_primary, which a check for a primary implies: remove the line, or add `no single_primary`")
	}
	if name == "tcp" { // since "" stands for an empty text, operators may quote other texts too
		for word := range strings.FieldsSeq(h.Check) {
			if isInQuotes(word) && word != `""` {
				c.warnf(at, `health tcp: the quotes in %s are part of the text: remove them, or write \x%x if that is intended`, word, word[0])
			}
		}
	}
	if words := strings.Fields(h.Check); name == "tcp" && len(words) == 3 && (words[1] == "port" || words[1] == "send") {
		c.warnf(at, "health tcp sends the text %q and expects %q, since its arguments are SEND and EXPECT: "+
			"to check another port, use `health tcp` with `health_port`", words[1], words[2])
	}
	if name == "tcp" && h.Port == 0 && (usesPort(s, 3306) || usesPort(s, 33060)) {
		c.warnf(at, "MySQL counts connections that end before a login, and then blocks this node's address, which is that of all clients: use health mysql")
	}
}

// samePortServers counts the regular servers and discovery slots of s with SamePort, which get each
// client at the port that the client connected to.
func samePortServers(s *state.Service) (n int) {
	for _, v := range s.Configured().Servers {
		if v.SamePort {
			n++
		}
	}
	for _, d := range s.Discoveries {
		if d.SamePort {
			n += d.Last - d.First + 1
		}
	}
	return n
}

// sendsPlainHTTP reports whether the servers of s get unencrypted requests.
func (c *checkRun) sendsPlainHTTP(s *state.Service) bool {
	own := setting{Service: s, all: c}
	return s.ServerTLS.Mode == state.ServerTLSOff && slices.ContainsFunc(own.listeners(), own.readsRequests)
}

// checksClientsPort reports whether any server of s is checked at the port that also gets its traffic.
func checksClientsPort(s *state.Service) bool {
	return (len(s.Discoveries) > 0 && s.Health.Port == 0) || slices.ContainsFunc(s.Servers, func(v state.Server) bool {
		return v.Port != 0 && cmp.Or(s.Health.PortFor(&v), v.Port) == v.Port
	})
}

func hasHealthPort(v state.Server) bool { return v.HealthPort != 0 }

// allHaveHealthPort reports whether a health_port applies to each server of s.
func allHaveHealthPort(s *state.Service) bool {
	lacks := func(v state.Server) bool { return v.Usable() && !hasHealthPort(v) }
	return s.Health.Port != 0 || (len(s.Servers) > 0 && len(s.Discoveries) == 0 && !slices.ContainsFunc(s.Servers, lacks))
}

// usesPort reports whether a server of s has that port, and no health_port of its own.
func usesPort(s *state.Service, port uint16) bool {
	for i := range s.Servers {
		if s.Servers[i].Port == port && !hasHealthPort(s.Servers[i]) {
			return true
		}
	}
	return false
}
