package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pen/internal/config"
)

// frontend makes the services of a section that listens.
type frontend struct {
	*proxy
	addressClasses
	to      *setup
	ports   map[int]bool
	tests   []*test // the tests in its rules and in the rules of its backends
	looksAt map[sample]bool
	reached map[*proxy]schemes // how the clients of each backend connect

	refusesSome bool            // a name or a path can decide whether a request is kept from the servers
	wildNames   map[string]bool // the wildcard host names that its tests look for

	// admission holds the rules of the first stages, which need no name and no path; routing holds the
	// rest.
	admission, routing []*rule
	targets            map[targetKey]*service
}

func newFrontend(to *setup, p *proxy, listeners []listener) *frontend {
	f := &frontend{
		proxy:   p,
		to:      to,
		ports:   map[int]bool{},
		looksAt: map[sample]bool{},
		targets: map[targetKey]*service{},
	}
	f.reached, f.wildNames = map[*proxy]schemes{}, map[string]bool{}
	for _, l := range listeners {
		f.ports[l.port] = true
	}
	seen, firstRouting := map[*test]bool{}, atMonitor
	for _, r := range withBackends(p.rules) {
		f.refusesSome = f.refusesSome || (r.answer != "" && r.answer != toHTTPS && r.stage > atSession && r.stage != atMonitor) ||
			(r.to != nil && r.to != p && r.to.guarded)
		for _, t := range r.when.tests {
			if !seen[t] {
				f.tests, f.looksAt[t.sample], seen[t] = append(f.tests, t), true, true
			}
			if t.sample >= ofPath && r.section == p && r.stage > atConnection {
				firstRouting = min(firstRouting, r.stage)
			}
		}
	}
	for _, t := range f.tests {
		for _, n := range t.patterns {
			if t.sample.isName() && !n.routeless && n.name() != n.text {
				f.wildNames[n.name()] = true
			}
		}
	}
	f.addressClasses = classifyAddresses(f.tests)
	f.admission, f.routing = splitAt(p.rules, firstRouting)
	hasTCP := slices.ContainsFunc(p.rules, func(r *rule) bool {
		return r.to != nil && len(r.to.servers) > 0 && !r.to.http()
	})
	hasHTTP := slices.ContainsFunc(p.rules, func(r *rule) bool { return r.to != nil && r.to.http() })
	p.reads = p.http() ||
		(hasHTTP && (!hasTCP || (f.looksAt[ofHost] && !f.looksAt[ofHello])) &&
			!f.looksAt[ofSNI] && !f.looksAt[ofPassedSNI])
	return f
}

// upgradeToHTTP gives `mode http` to a TCP frontend that has HTTP rules and only HTTP backends.
// haproxy warns that it ignores such rules, but applies them once it has chosen an HTTP backend.
func (p *proxy) upgradeToHTTP() {
	var rules []*statement
	for _, r := range p.headers {
		rules = append(rules, r.from)
	}
	backends, withHTTP := min(len(p.servers), 1), 0
	for _, s := range append(slices.Clip(p.ruleLines), p.set["default_backend"]) {
		switch {
		case s == nil:
		case strings.HasSuffix(s.arg(0), "_backend"):
			backends++
			if p.h.byName[s.arg(1)] != nil && p.h.byName[s.arg(1)].http() {
				withHTTP++
			}
		case stages[s.arg(0)] >= atMonitor:
			rules = append(rules, s)
		}
	}
	if p.kind == "backend" || len(rules) == 0 || withHTTP == 0 || p.http() {
		return
	}
	text := "in `mode tcp` haproxy applies this to the clients of HTTP backends, and the new file to nobody"
	if withHTTP == backends {
		p.upgraded = true
		p.set["mode"] = &statement{at: p.at, words: []word{{text: "mode"}, {text: "http"}}}
		text = "in `mode tcp` haproxy applies this after it has chosen a backend, and the new file before"
	}
	for _, s := range rules {
		if backends > 1 {
			p.note(blockingIf(!p.upgraded, danger), s.at, s.subject(2), text)
		}
	}
}

// splitAt returns the rules before a stage, and the others.
func splitAt(rules []*rule, s stage) (before, rest []*rule) {
	i, _ := slices.BinarySearchFunc(rules, s, func(r *rule, s stage) int { return int(r.stage) - int(s) })
	return rules[:i], rules[i:]
}

// serve makes a service for each address on which a section listens, and for the targets of its routes.
func (h *haproxy) serve(to *setup, p *proxy) {
	listeners := p.listeners(to)
	if len(listeners) == 0 {
		p.leaveOut(danger, "no usable listen address remains")
		return
	}
	f := newFrontend(to, p, listeners)
	f.reportUnawaited()
	f.adviseNonTLSRoute()
	plans, uses := make([][]plannedRoute, len(listeners)), map[*proxy]int{}
	for i := range listeners {
		plans[i] = f.planRoutes(&listeners[i])
		f.reportNonTLSClients(&listeners[i], plans[i][0].back)
		for _, r := range plans[i] {
			uses[r.back]++
			f.reportTunnels(r.back)
			f.reached[cmp.Or(r.back, r.headers)] |= listeners[i].scheme()
			if r.back != nil && p.reads && !p.http() && !r.back.http() && !r.by.needsData() {
				level := danger
				if strings.HasSuffix(r.back.servers[0].arg(2), "80") {
					level = missing
				}
				r.by.report(level, "routes by Host need `http`: if these servers speak another protocol, give them a port of their own")
			}
		}
	}
	for i, routes := range plans {
		l, rest := &listeners[i], routes[0]
		s := &service{name: p.name, at: l.from.at, listen: l.listen, further: l.further, everyNode: true, verified: l.verified}
		if len(listeners) > 1 && l.port > 0 {
			s.name = fmt.Sprintf("%s-%d", p.name, l.port)
		}
		// A cookie is valid in one service, which the listeners then have to share.
		if len(routes) > 1 || p.isInner || (rest.back != nil && rest.back.set["cookie"] != nil && p.reads && uses[rest.back] > 1) {
			f.withRoutes(s, l, routes)
		} else {
			f.withoutRoutes(s, l, rest.decision)
		}
		f.reportInexact(l)
		h.requestLog(s, p)
		if p.reads {
			s.readRequests()
		}
		if to.serve(s, "bind "+l.listen, h.notes) && len(s.servers) > 0 {
			p.asFrontend++
			rest.back.asBackend++
		}
	}
	for key, s := range f.targets {
		key.clients = ""
		key.guardKey = ""
		if f.targets[key] != nil && f.targets[key] != s {
			s.name += "-restricted"
		}
	}
	p.used()
}

// reportTunnels reports that haproxy passes CONNECT on to all servers, and pen only with http_connect. It is
// a warning for servers on Squid's port. back may be nil.
func (f *frontend) reportTunnels(back *proxy) {
	const text = "pen answers CONNECT with status 405: add `http_connect` to a service whose servers are forward proxies"
	if back == nil || !f.reads {
		return
	}
	if i := slices.IndexFunc(back.servers, func(s serverLine) bool { return strings.HasSuffix(s.arg(2), ":3128") }); i >= 0 {
		f.h.notes.add(missing, back.servers[i].at, "port 3128", text)
	} else {
		f.h.notes.add(needless, config.Pos{File: f.at.File}, "", text)
	}
}

// admit writes the access lists of a listener. A client is let in if the admission rules allow it and
// it is among the served clients.
func (f *frontend) admit(s *service, l *listener, served clients) {
	rules := f.admission
	if l.proxied {
		var aboutPeers []*rule
		aboutPeers, rules = splitAt(rules, atSession)
		if peers := f.admitted(aboutPeers, l); peers == "" {
			s.say(s.at, "proxy_in", "0")
			if !f.isInner {
				f.h.notes.add(needless, s.at, "accept-proxy", "as with haproxy, any client's PROXY header is trusted: put the upstream balancers into an access list, and name it in `proxy_in`")
			}
		} else {
			f.restrict(s, "proxy_in", peers)
			for _, r := range aboutPeers {
				r.report(blocking, "`proxy_in` takes a PROXY header only from the addresses that this rule allowed, but others can now connect without one: close the port to them in the firewall")
			}
		}
	}
	admitted := f.admitted(rules, l)
	f.restrict(s, "client_acl", f.where(func(class int) bool { return admitted.permit(class) && served.permit(class) }))
}

// withoutRoutes completes a listening service whose requests all have the same outcome.
func (f *frontend) withoutRoutes(s *service, l *listener, d decision) {
	h := f.h
	f.admit(s, l, d.clients)
	f.guard(s, d.guards)
	if d.back != nil {
		h.balance(s, f.proxy, d.back, l.port)
	} else if d.by.to != nil {
		h.notes.add(missing, l.from.at, "bind "+l.listen, "no rule leads to a server, so all clients are refused")
	}
	s.lines = append(s.lines, h.withTLS(*l)...)
	s.limitQueue() // a bind may have a maxconn of its own
	switch {
	case d.back != nil:
		rules := inOrderOfEffect(f.proxy, d.back)
		added, ifNone := f.forwardFor(d.back, l.scheme())
		s.forwardIfNone(ifNone)
		f.headerLines(s, l.scheme(), append(rules, added...))
	case d.answer != "":
		s.say(d.by.at, "http")
		s.answer(d)
		if d.answer != toHTTPS {
			f.headerLines(s, l.scheme(), inOrderOfEffect(f.proxy, d.by.section))
		}
	default:
		s.closed = true
	}
}

// withRoutes completes a listening service with routes. Even the default backend gets a service behind
// a route: if the listening service had servers, its routes would wait while those are full.
func (f *frontend) withRoutes(s *service, l *listener, routes []plannedRoute) {
	h := f.h
	f.admit(s, l, "")
	for _, word := range []string{"maxconn", "backlog"} {
		if from := f.get(word); from != nil {
			h.notes.add(missing, from.at, word, "services behind routes share no limit: give each its `conn_max`, and `backlog` to the one that listens")
		}
	}
	if rest := routes[0]; !f.reads && rest.back == nil {
		routes = routes[1:]
	} else if !f.reads &&
		!l.tls &&
		rest.back.inner == nil &&
		slices.ContainsFunc(f.target(rest.decision, l).servers, func(v server) bool { return v.port%1000 != 443 }) {
		rest.by.report(danger, "routes by SNI close a connection that does not begin with a TLS handshake: if these servers speak another protocol, give them a port of their own")
		rest.by.report(needless, nonTLSRoute)
	}
	slices.SortStableFunc(routes, func(a, b plannedRoute) int { // as in the source, with the default last
		return slices.Compare(a.rank(), b.rank())
	})
	unasked := false
	var asked *statement
	for _, r := range routes {
		s.routes = append(s.routes, route{
			at: r.by.at, pattern: routePattern(r.name, r.path), to: f.target(r.decision, l), strip: r.strip != "", prefix: r.prefix,
		})
		if f.reads && r.back != nil {
			_, option := f.forwardFor(r.back, l.scheme())
			asked, unasked = cmp.Or(asked, option), unasked || option == nil
		}
		if f.reads {
			h.routedHeaders(f.proxy, r.decision)
		}
	}
	s.forwardIfNone(asked)
	if asked != nil && unasked {
		h.notes.add(missing, asked.at, "X-Forwarded-For", "all routes of a service have one `http_forwarded`, so this now applies to the other backends too")
	}
	if f.reads {
		s.readRequests()
	}
	s.lines = append(s.lines, h.withTLS(*l)...)
	f.headerLines(s, l.scheme(), inOrderOfEffect(f.proxy))
}

func (r *plannedRoute) rank() []int {
	return []int{int(truthOf(r.name == anyName && r.path == anyPath)), r.by.at.Line}
}

type targetKey struct {
	outcome
	port int // of the listener, if the servers' ports follow from it
}

var ofListeners = words("http http_forwarded conn_max backlog")

// target returns the service to which routes with the decision's outcome lead, and creates it at the
// first call.
func (f *frontend) target(d decision, l *listener) *service {
	key := targetKey{outcome: d.outcome}
	key.strip = ""
	if d.back != nil && slices.ContainsFunc(d.back.servers, followsClientPort) {
		key.port = l.port
	}
	if f.targets[key] != nil {
		return f.targets[key]
	}
	h, s := f.h, &service{name: d.by.section.name, at: d.by.at}
	f.targets[key], h.targets = s, append(h.targets, s)
	switch status, responds := strings.CutPrefix(d.answer, "respond "); {
	case d.back != nil:
		s.name = d.back.name
		s.at = d.back.at
	case d.by.section.kind == "backend" && len(d.by.section.servers) == 0:
	case responds:
		s.name += "-" + strings.Fields(status)[0]
	case d.answer == "":
		s.name += "-closed"
	default:
		s.name += "-redirect"
	}
	f.restrict(s, "client_acl", d.clients)
	f.guard(s, d.guards)
	s.answer(d)
	if d.headers != nil {
		f.headerLines(s, f.reached[d.headers], inOrderOfEffect(d.headers))
	}
	if d.back == nil {
		return s
	}
	rules, ifNone := f.forwardFor(d.back, f.reached[d.back])
	if ifNone != nil && !f.reads {
		h.notes.add(missing, ifNone.at, ifNone.subject(2), onlyListenerReads)
	}
	d.back.asBackend++
	if d.back != f.proxy {
		rules = append(inOrderOfEffect(d.back), rules...)
	}
	f.headerLines(s, f.reached[d.back], rules)
	h.balance(s, f.proxy, d.back, l.port)
	s.lines = slices.DeleteFunc(s.lines, func(l line) bool { return ofListeners[l.words[0]] })
	return s
}

// reportInexact reports the rules whose conditions match other requests as routes of the listener than
// they did in haproxy.
func (f *frontend) reportInexact(l *listener) {
	for _, r := range withBackends(f.rules) {
		if r.strip != nil && !f.reads {
			r.report(danger, onlyListenerReads)
		}
		for _, t := range r.when.tests {
			if t.sample == ofSNI && l.tls && f.reads {
				// Only a rule that refuses a name is weakened. Where a rule admits a name, a client
				// gains nothing by the Host header: it could send that name to haproxy as its SNI too.
				r.report(blockingIf(r.refuses, danger), "with `http` routes match the Host header, in which a client can send another name than in its TLS handshake")
			}
			switch {
			case t.sample == ofHost && (f.setsHost() || r.section.setsHost()):
				r.report(blockingIf(f.refusesSome, danger), "routes match the name that the client has sent, not the one that a header rule sets")
			case t.matchesAll() &&
				((r.refuses && r.when.uses(t, true)) ||
					(r.accepts && f.refusesSome && r.when.uses(t, false))):
				r.report(blocking, "routes cannot single out requests without a path or a name, such as `OPTIONS *`, so these are served now")
			case f.needsOtherPort(t):
				r.report(blockingIf(f.refusesSome, danger), "routes ignore the port in the Host header, so this applies to the name with any port")
			case t.sample.isName() &&
				len(f.wildNames) > 1 &&
				slices.ContainsFunc(t.patterns, func(p pattern) bool {
					return !p.start && !p.end && !p.routeless
				}):
				r.report(blockingIf(f.refusesSome, missing), "a name that also matches another route with * takes the longer pattern, not the earlier rule: add a `route` for each such name")
			}
			if t.inexact != "" { // the test matches less, so the rule applies less often, or more often if it is negated
				opens := (r.guards() && r.when.uses(t, false)) ||
					(r.answer == "" && r.when.uses(t, true) && (f.refusesSome || f.rules[len(f.rules)-1].guards()))
				r.report(blockingIf(opens, missing), t.inexact)
			}
		}
	}
}

// needsOtherPort reports whether a test takes a name only with a port that the frontend does not have.
func (f *frontend) needsOtherPort(t *test) bool {
	return slices.ContainsFunc(t.patterns, func(p pattern) bool {
		return p.port != 0 &&
			!f.ports[p.port] &&
			!slices.ContainsFunc(t.patterns, func(bare pattern) bool {
				return bare.port == 0 && bare.text == p.text
			})
	})
}
