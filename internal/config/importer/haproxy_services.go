package importer

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// services makes a service of each address on which a frontend waits, with the servers of its
// backend.
func (h *haproxy) services(to *setup) {
	h.globalLines(to)
	for _, p := range h.proxies {
		p.readAnswers()
	}
	for _, p := range h.proxies {
		if p.kind == "backend" {
			continue
		}
		back := p.withAnswers(h.backendOf(p))
		p.routeStrips(back)
		switch {
		case p.set["disabled"] != nil:
			p.leaveOut(needless, "is disabled")
		case p.set["mode"] != nil && p.set["mode"].arg(1) != "tcp" && p.set["mode"].arg(1) != "http":
			p.leaveOut(danger, "pen carries connections, of HTTP, too, and UDP; this is something else")
		case back != nil || len(p.rules) > 0 || len(p.redirects) > 0:
			h.serve(to, p, back)
		case len(p.stats) > 0 && len(p.backends) == 0:
			h.statsPage(to, p)
		case len(p.backends) > 0:
			p.leaveOut(danger, noServer+"; "+noRules)
		default:
			p.leaveOut(danger, noServer)
		}
	}
	for _, p := range h.proxies {
		if p.kind == "backend" && !p.inFile {
			p.leaveOut(missing, "servers that no service of the new file has")
		}
	}
	h.lostStrips()
	h.lostStatsPages()
	h.splitLimits()
	h.globalLimit(to)
	h.clientLog(to)
}

const noServer = "no server is there for all who come, so nobody listens there: give it a service with `listen` and `server` if it is needed"

// leaveOut says once about all lines of a section why they are not in the new file.
func (p *proxy) leaveOut(s severity, why string) {
	for _, at := range p.lines {
		p.h.notes.add(s, at, p.kind+" "+p.name, why)
	}
	p.notes = nil
}

// backendOf finds the section with the servers that a frontend's clients get: its own, or those
// for which there is no condition. Conditions become routes, or are a loss.
func (h *haproxy) backendOf(p *proxy) *proxy {
	name := ""
	if s := p.get("default_backend"); s != nil {
		name = s.arg(1)
	}
	var others []string
	for _, s := range p.backends {
		if len(s.words) == 2 && !strings.Contains(s.arg(1), "%[") {
			name = s.arg(1)
			h.markTranslated(s.at)
			break // the rules after it are never asked
		}
		if p.routeRule(s) {
			continue
		}
		p.note(danger, s.at, "use_backend", noRules)
		p.lostConditions(s.words[min(2, len(s.words)):])
		if !slices.Contains(others, s.arg(1)) {
			others = append(others, s.arg(1))
		}
	}
	if len(p.servers) > 0 && name == "" {
		return p
	}
	if name == "" && len(others) == 1 && len(p.rules) == 0 {
		name = others[0]
		p.note(danger, p.backends[0].at, p.backends[0].subject(2), "everybody gets these servers now, whatever the condition: `client_acl` keeps clients out")
	}
	return h.backend(name)
}

// backend is the section of that name, if it has servers or an answer to give.
func (h *haproxy) backend(name string) *proxy {
	if b := h.byName[name]; b != nil && (len(b.servers) > 0 || b.answer != nil) && b.set["disabled"] == nil {
		return b
	}
	return nil
}

// lostConditions says of the lists that a lost rule names that they are lost with it.
func (p *proxy) lostConditions(condition []word) {
	for _, w := range condition {
		for _, list := range p.lists[strings.TrimPrefix(w.text, "!")] {
			p.note(missing, list.at, "acl", "a condition of rules that are not carried over")
		}
	}
}

// serve makes the services of a frontend. back has the servers for clients that take no route, or
// is nil.
func (h *haproxy) serve(to *setup, p, back *proxy) {
	listeners, redirects := p.listeners(), p.redirects
	var common service
	var servers []backendServer
	var targets []target
	sections := []*proxy{p} // whose header rules the listening services get
	switch {
	case len(listeners) == 0:
		p.leaveOut(danger, "nothing is left on which pen could listen")
		return
	case len(p.rules) > 0:
		common, targets = h.routed(to, p, back, listeners[0].port)
	case back != nil && back.answer != nil:
		sections = append(sections, back)
		h.restrict(to, &common, p, back)
		common.say(back.answer.at, "http")
		common.say(back.answer.at, back.answer.words...)
		back.used()
	case back != nil:
		servers, redirects, sections = back.backendServers(), slices.Concat(redirects, back.redirects), append(sections, back)
		h.restrict(to, &common, p, back)
		h.balance(to, &common, p, back, servers)
		back.used()
	default:
		h.restrict(to, &common, p)
	}
	routes := false
	for _, l := range listeners {
		s := &service{name: p.name, at: l.from.at, listen: l.listen, lines: slices.Concat(common.lines, h.withTLS(l)), table: common.table}
		if len(listeners) > 1 && l.port > 0 {
			s.name = fmt.Sprintf("%s-%d", p.name, l.port)
		}
		switch {
		case !l.tls && len(redirects) > 0:
			s.lines = slices.DeleteFunc(s.lines, func(l line) bool { return !aboutClients[l.words[0]] })
			s.table = ""
			s.say(redirects[0].at, "http")
			s.say(redirects[0].at, "redirect", "https")
		case s.answersItself():
		case len(targets) > 0:
			s.routes, routes = common.routes, true
		case len(servers) > 0:
			h.addServers(s, l.port, servers, back)
			s.limitQueue() // a bind may have a maxconn of its own
		default:
			h.notes.add(danger, l.from.at, "bind "+l.listen, noServer)
			continue
		}
		if s.value("redirect") != "https" {
			h.headerLines(s, p, &l, sections...)
		}
		h.requestLog(s, p)
		if s.hasKeyword("ssl_alpn") && p.http() { // else servers would get HTTP/2
			s.readRequests()
		}
		if to.serve(s, "bind "+l.listen, h.notes) && len(s.servers) > 0 {
			p.asFrontend++
			back.asBackend++
		}
	}
	for _, s := range targets {
		if !routes {
			h.notes.add(missing, s.at, "backend "+s.name, "all clients of a frontend are sent to https, and none to these servers")
		} else if to.serve(s.service, "backend "+s.name, h.notes) {
			s.back.asBackend++
		}
	}
	p.used()
}

// aboutClients are the words that a service without servers has a use for.
var aboutClients = words("client_acl proxy_in conn_max backlog")

// restrict gives a service the access list that sections ask for.
func (h *haproxy) restrict(to *setup, s *service, sections ...*proxy) {
	entries, from := clientList(sections...)
	if len(entries) == 0 {
		return
	}
	list := unique(h.listNames, listName(sections[0].name))
	for _, e := range entries {
		to.head = append(to.head, line{from, append([]string{"acl", list}, e...)})
	}
	s.say(from, "client_acl", list)
}

// balance says how the clients of a frontend get to the servers of a backend.
func (h *haproxy) balance(to *setup, s *service, p, back *proxy, servers []backendServer) {
	h.settings(s, p, back)
	for _, b := range servers {
		if b.max > 0 {
			back.limited = append(back.limited, b.at)
		}
	}
	h.queue(s, back, servers)
	h.choice(s, back, servers, to.clustered(), h.cookie(s, p, back))
	h.proxyHeaders(s, servers)
	h.tlsToServers(s, servers)
	h.checks(s, back, servers)
}

// withTLS are the lines of a listener with those that TLS needs. Without a certificate it would be
// open in plain text, so it gets the name of one that is not there.
func (h *haproxy) withTLS(l listener) []line {
	if !l.tls {
		return l.lines
	}
	lines := h.tlsDefaults(l.lines)
	if !slices.ContainsFunc(lines, func(l line) bool { return l.words[0] == "ssl_certificate" && l.words[1] != "" }) {
		h.notes.add(missing, l.from.at, "bind ssl", "no certificate is named: put yours in the place of certificate.pem")
		lines = slices.DeleteFunc(lines, func(l line) bool { return l.words[0] == "ssl_certificate" })
		lines = append(lines, line{l.from.at, []string{"ssl_certificate", "certificate.pem"}})
	}
	return lines
}

// addServers gives a service its servers; the first one for emergencies is for those who find no
// other.
func (h *haproxy) addServers(s *service, port int, servers []backendServer, back *proxy) {
	regular := slices.ContainsFunc(servers, func(b backendServer) bool { return !b.backup })
	for i := range servers {
		b := servers[i]
		switch sign := strings.TrimLeft(b.destination, "+-"); {
		case b.destination == "":
			b.port = port
		case sign != b.destination:
			offset, _ := strconv.Atoi(b.destination)
			b.port = port + offset
		default:
			b.port, _ = strconv.Atoi(b.destination)
		}
		switch {
		case !b.backup || !regular:
			s.servers = append(s.servers, b.server)
		case s.backup == nil && !b.maintained:
			s.backup = &b.server
		default:
			h.notes.add(danger, b.at, "backup", "a service has one server of last resort: the first of them")
		}
	}
	if o := back.get("option allbackups"); o != nil && slices.ContainsFunc(servers, func(b backendServer) bool { return b.backup || b.prio > 2 }) {
		h.notes.add(danger, o.at, "option allbackups", "one server at a time stands in for those that have failed")
	}
}

// clientLog writes down clients where haproxy does.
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
		target := s.arg(1)
		if target == "stdout" || target == "stderr" || strings.HasPrefix(target, "fd@") {
			to.head = append(to.head, line{s.at, []string{"foreground"}}, line{s.at, []string{"access_log", "stderr"}})
			continue
		}
		if host, _, _ := splitAddress(target); !strings.HasPrefix(host, "/") && !strings.HasPrefix(host, "127.") && host != "localhost" && host != "::1" {
			h.notes.add(missing, s.at, s.subject(2), "pen writes to the syslog of this machine: let that forward the lines")
		}
		to.head = append(to.head, line{s.at, []string{"access_log", "syslog"}})
	}
}
