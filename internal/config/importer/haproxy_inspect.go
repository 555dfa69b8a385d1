package importer

import "slices"

// In `mode tcp` haproxy waits for a client's first bytes only at a `tcp-request content` rule that
// needs them, and only with an inspect-delay. Otherwise its rules see whatever happens to have
// arrived. pen always waits before it routes.

func (p *proxy) inspectDelay(s *statement) {
	p.set["inspect-delay"] = s
	p.h.notes.add(needless, s.at, s.subject(2), byItself)
}

// testsAny reports whether the rule's condition looks at one of the samples.
func (r *rule) testsAny(samples ...sample) bool {
	return slices.ContainsFunc(r.when.tests, func(t *test) bool { return slices.Contains(samples, t.sample) })
}

func (r *rule) needsData() bool { return r.testsAny(ofPath, ofHost, ofPassedSNI) }

// reportUnawaited reports where a frontend may test a name or a path that has not arrived yet.
func (f *frontend) reportUnawaited() {
	if f.http() && !f.upgraded {
		return
	}
	delays, last := f.set["inspect-delay"] != nil, -1
	for i, r := range f.rules {
		if r.needsData() {
			last = i
		}
	}
	for _, r := range f.rules[:last+1] {
		switch {
		case r.stage != atContent && r.stage != atSwitch:
		case r.stage == atContent && delays && (r.needsData() || r.testsAny(ofHTTP, ofHello, ofUnknown)):
			return
		case r.needsData():
			r.report(danger, "haproxy does not wait for the client's data here, so it may have skipped this rule, which always applies now")
		case r.accepts && delays:
			r.report(danger, "haproxy does not wait for the data of these clients, so they may have missed the rules for names and paths, which always apply now")
		}
	}
}

const nonTLSRoute = "`route @nontls SERVICE` takes the clients that do not begin with TLS"

// adviseNonTLSRoute points to the route that replaces a choice of backend by req.ssl_hello_type.
func (f *frontend) adviseNonTLSRoute() {
	for _, r := range f.rules {
		if r.to != nil && r.testsAny(ofHello) && !f.reads {
			r.report(needless, nonTLSRoute)
		}
	}
}

// reportNonTLSClients reports the rules by which haproxy sends a client without TLS to a backend other
// than unnamed, the backend for clients without a name. The routes by SNI are planned only for clients
// with TLS.
func (f *frontend) reportNonTLSClients(l *listener, unnamed *proxy) {
	if f.reads || l.tls || !f.looksAt[ofPassedSNI] || !f.looksAt[ofHello] {
		return
	}
	for _, r := range possibleRules(f.routing, &request{frontend: f, listener: l, nonTLS: true}) {
		if r.to != nil && r.to != unnamed && len(r.to.servers) > 0 {
			r.report(danger, "a client that does not begin with TLS no longer reaches this backend: "+nonTLSRoute)
		}
	}
}
