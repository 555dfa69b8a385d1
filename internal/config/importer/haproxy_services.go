package importer

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"pen/state"
)

// services makes a service for each address on which a frontend listens, and for each target of their
// routes.
func (h *haproxy) services(to *setup) {
	h.globalLines(to)
	h.findInnerFrontends()
	for _, p := range h.proxies {
		p.upgradeToHTTP()
		p.readRules()
	}
	for _, p := range h.proxies {
		serves := func(r *rule) bool {
			return (r.to != nil && len(r.to.servers) > 0) || strings.HasPrefix(r.answer, "redirect")
		}
		switch mode := p.set["mode"]; {
		case p.kind == "backend":
		case p.set["disabled"] != nil:
			p.leaveOut(needless, "is disabled")
		case mode != nil && mode.arg(1) != "tcp" && mode.arg(1) != "http":
			p.leaveOut(danger, "unsupported mode: pen proxies TCP, HTTP and UDP")
		case len(p.stats) > 0 && !slices.ContainsFunc(withBackends(p.rules), serves):
			h.statsPage(to, p)
		default:
			h.serve(to, p)
		}
	}
	if len(to.services)+len(h.targets) > state.MaxServices { // lose redirects rather than servers
		slices.SortStableFunc(h.targets, func(a, b *service) int { return cmp.Compare(min(len(b.servers), 1), min(len(a.servers), 1)) })
	}
	for _, s := range h.targets {
		to.serve(s, s.name, h.notes)
	}
	h.joinFrontends(to)
	h.verifyByName(to)
	for _, p := range h.proxies {
		if p.kind == "backend" && !p.inFile {
			p.leaveOut(missing, "no service in the new file uses these servers")
		}
	}
	h.lostStatsPages()
	h.splitLimits()
	h.globalLimit(to)
	h.clientLog(to)
}

// leaveOut reports all lines of a section in one note, which says why they are not in the new file.
func (p *proxy) leaveOut(s severity, why string) {
	for _, at := range p.lines {
		p.h.notes.add(s, at, p.kind+" "+p.name, why)
	}
	p.notes = nil
}

// balance writes the servers of back into the service, with the settings for balancing, checks and
// connections. p is the frontend, and port the port at which its clients arrive.
func (h *haproxy) balance(s *service, p, back *proxy, port int) {
	servers := back.backendServers()
	s.inner = back.inner
	h.settings(s, p, back)
	for _, b := range servers {
		if b.source != servers[0].source || b.slowStart != servers[0].slowStart {
			h.notes.add(missing, b.at, "source, slowstart", "a service has one `source` and one `slow_start`: the last that a server names applies to all")
		}
		if b.max > 0 {
			back.limited = append(back.limited, b.at)
		}
	}
	h.queue(s, back, servers)
	h.choice(s, back, servers, h.cookie(s, p, back))
	h.proxyHeaders(s, servers)
	h.tlsToServers(s, servers)
	h.checks(s, back, servers)
	s.addServers(port, servers)
	s.spareFirstPort(h.notes)
	s.reportLostRedispatch(back, h.notes)
	h.retries(s, back)
}

// withTLS returns a listener's lines, with the lines that TLS needs. A TLS listener without a
// certificate would be open in plain text, so it gets the name of a certificate file that does not
// exist.
func (h *haproxy) withTLS(l listener) []line {
	if !l.tls {
		return slices.DeleteFunc(slices.Clone(l.lines), func(l line) bool { return strings.HasPrefix(l.words[0], "ssl_") })
	}
	lines := h.tlsDefaults(l.from, slices.Clone(l.lines))
	if !slices.ContainsFunc(lines, func(l line) bool { return l.words[0] == "ssl_certificate" && isLine(l.words...) }) {
		h.notes.add(missing, l.from.at, "bind ssl", "no usable certificate path: replace certificate.pem with yours")
		lines = slices.DeleteFunc(lines, func(l line) bool { return l.words[0] == "ssl_certificate" })
		lines = append(lines, line{l.from.at, []string{"ssl_certificate", "certificate.pem"}})
	}
	return lines
}

// addServers gives a service its servers. port is the one to which the clients came.
func (s *service) addServers(port int, servers []backendServer) {
	for _, b := range servers {
		switch sign := strings.TrimLeft(b.destination, "+-"); {
		case b.destination == "":
			b.port, b.samePort = port, s.further != ""
		case sign != b.destination:
			offset, _ := strconv.Atoi(b.destination)
			b.port = port + offset
		default:
			b.port, _ = strconv.Atoi(b.destination)
		}
		if b.emergency {
			s.backup = &b.server
		} else {
			s.servers = append(s.servers, b.server)
		}
	}
}

// clientLog writes `access_log` if a section in the new file has a `log` line.
func (h *haproxy) clientLog(to *setup) {
	written := false
	for _, p := range h.proxies {
		s := p.set["log"]
		if !p.inFile || s == nil {
			continue
		}
		if s.arg(1) == "global" {
			h.markTranslated(s.at)
			if s = h.global.get("log"); s == nil {
				continue
			}
		}
		p.get("log")
		for _, o := range []string{"option httplog", "option tcplog", "option httpslog"} {
			p.get(o) // see requestLog
		}
		if written {
			continue
		}
		written = true
		h.notes.add(needless, s.at, "log", "the facility and the level are left out: `access_log` records all clients, on this machine")
		target := s.arg(1)
		if target == "stdout" || target == "stderr" || strings.HasPrefix(target, "fd@") {
			to.head = append(to.head, line{s.at, []string{"foreground"}}, line{s.at, []string{"access_log", "stderr"}})
			continue
		}
		to.head = append(to.head, line{s.at, []string{"access_log", "syslog"}})
	}
}

// logTarget stores a `log` line, of which the last counts. It reports each line that names another
// machine.
func (p *proxy) logTarget(s *statement) {
	p.keep(s)
	if host, _, _ := splitAddress(s.arg(1)); !localLog.MatchString(host) {
		p.h.notes.add(missing, s.at, s.subject(2), "pen writes to the local syslog: configure it to forward the lines, or use `access_log syslog udp://HOST:PORT`")
	}
}

var localLog = regexp.MustCompile(`^(/|127\.|fd@|(global|stdout|stderr|localhost|::1)$)`)
