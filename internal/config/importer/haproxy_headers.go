package importer

import (
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// headerRule is a rule about a header.
type headerRule struct {
	from                   *statement
	response               bool
	action                 string // set, add or del
	name, value, condition string
}

// headerAction takes over set-header, add-header and del-header, and reports whether s is one.
func (p *proxy) headerAction(s *statement) bool {
	r := headerRule{from: s, response: s.arg(0) != "http-request", action: strings.TrimSuffix(s.arg(1), "-header"), name: s.arg(2)}
	switch s.arg(1) {
	case "set-header", "add-header":
		r.value, r.condition = s.arg(3), s.text(4)
	case "del-header":
		r.condition = s.text(3)
	default:
		return false
	}
	p.header(r)
	return true
}

// httpResponse takes over a rule about responses.
func (p *proxy) httpResponse(s *statement) {
	switch action := s.arg(1); {
	case p.headerAction(s):
	case refuses[action], action == "redirect", action == "return":
		p.note(danger, s.at, s.subject(2), "clients get the server's response now: let the servers do this")
	default:
		p.note(missing, s.at, s.subject(2), noChange)
	}
}

// oldHeader is reqadd and rspadd, of versions before 2.1. Their values are plain text.
func (p *proxy) oldHeader(s *statement) {
	name, value, _ := strings.Cut(s.arg(1), ":")
	value = strings.ReplaceAll(strings.TrimSpace(value), "%", "%%")
	p.header(headerRule{from: s, response: s.arg(0) == "rspadd", action: "add", name: name, value: value, condition: s.text(2)})
}

// header keeps a rule for `http_forwarded`, for `header`, or for both.
func (p *proxy) header(r headerRule) {
	r.name = strings.TrimSuffix(r.name, ":")
	allows := func(s *statement) bool { return s.arg(0) == r.from.arg(0) && s.arg(1) == "allow" }
	if slices.ContainsFunc(p.ruleLines, allows) {
		p.note(missing, r.from.at, r.from.subject(3), "this now also applies to the requests that an `http-request allow` above it exempted")
	}
	_, why := p.penRule(r)
	switch name := strings.ToLower(r.name); {
	case !r.response && (name == forwardedFor || name == forwardedProto):
		if name == forwardedProto && r.action == "set" && why == "" {
			p.headers = append(p.headers, r)
		}
		r.name = name
		p.forwardedRules = append(p.forwardedRules, r)
	case why != "" && !r.response && (r.action == "del" || name == "host"):
		p.note(danger, r.from.at, r.from.subject(3), why)
	case why != "":
		p.note(missing, r.from.at, r.from.subject(3), why)
	default:
		p.headers = append(p.headers, r)
	}
}

// variables are what stands in pen's values for haproxy's samples.
var variables = strings.NewReplacer(
	"$", "$$", "%%", "\x00", // until it is known that no other % is left
	"%[src]", "$client", "%ci", "$client", "%[dst_port]", "$port", "%fp", "$port",
	"%[ssl_fc,iif(https,http)]", "$scheme",
	"%[req.hdr(host)]", "$host", "%[req.hdr(Host)]", "$host", "%[hdr(host)]", "$host", "%[hdr(Host)]", "$host",
	"%[ssl_c_s_dn]", "$client_cert_subject", "%{+Q}[ssl_c_s_dn]", "$client_cert_subject",
)

// penRule returns the rule in terms of pen, or why there is none.
func (p *proxy) penRule(r headerRule) (_ state.HeaderRule, why string) {
	if _, _, ok := p.tlsCondition(r.condition); !ok {
		return state.HeaderRule{}, "`header` has no conditions: put the rule into a service that a `route` leads to, or let the servers do it"
	}
	value := variables.Replace(strings.Join(strings.Fields(r.value), " "))
	if strings.Contains(value, "%") {
		return state.HeaderRule{}, "a value of `header` can contain $client, $host, $scheme, $port and $client_cert_subject, and no other sample: let the servers do it"
	}
	action := map[string]state.HeaderAction{"set": state.HeaderSet, "add": state.HeaderAdd, "del": state.HeaderRemove}[r.action]
	rule := state.HeaderRule{Response: r.response, Action: action, Name: r.name, Value: strings.ReplaceAll(value, "\x00", "%")}
	if err := rule.Check(); err != nil {
		return rule, "`header` refuses this rule: " + err.Error()
	}
	return rule, ""
}

// tlsCondition returns whether a condition holds for clients with TLS, and for those without. ok is
// false if it depends on anything else.
func (p *proxy) tlsCondition(condition string) (withTLS, without, ok bool) {
	if condition == "" {
		return true, true, true
	}
	test, unless := strings.CutPrefix(strings.ReplaceAll(condition, " ", ""), "unless")
	test, negated := strings.CutPrefix(strings.TrimPrefix(test, "if"), "!")
	if lines := p.lists[test]; len(lines) == 1 {
		test = "{" + lines[0].text(2) + "}"
	}
	return negated == unless, negated != unless, test == "{ssl_fc}"
}

// headerLines gives s the header rules of sections, which are in the order that a request passes.
// l is where its clients come, or nil for a service behind routes.
func (h *haproxy) headerLines(s *service, front *proxy, l *listener, sections ...*proxy) {
	count, inEffect := 0, map[string][]state.HeaderRule{}
	for _, r := range inOrderOfEffect(slices.Compact(slices.Clone(sections))) {
		rule, _ := r.section.penRule(r.headerRule) // it was checked
		withTLS, without, _ := r.section.tlsCondition(r.condition)
		switch {
		case l == nil && !front.reads:
			h.notes.add(danger, r.from.at, r.from.subject(3), onlyListenerReads)
		case l == nil && withTLS != without:
			h.notes.add(missing, r.from.at, r.from.subject(3), "behind a route `header` cannot depend on TLS: put the rule into the service that listens")
		case l != nil && (l.tls && !withTLS || !l.tls && !without):
		case !r.response && strings.EqualFold(r.name, forwardedProto) && s.value("http_forwarded") == "remove" && front.isTrueProtocol(r.headerRule):
		case rule.Action == state.HeaderAdd && slices.Contains(inEffect[rule.Header()], rule):
			h.notes.add(missing, r.from.at, r.from.subject(3), "another rule adds the same value, which haproxy sends twice and pen once")
		case count == state.MaxHeaderRules:
			h.notes.add(danger, r.from.at, r.from.subject(3), fmt.Sprintf("a service has at most %d header rules: the rest is left out", state.MaxHeaderRules))
		default:
			count++
			if rule.Action != state.HeaderAdd {
				delete(inEffect, rule.Header())
			}
			inEffect[rule.Header()] = append(inEffect[rule.Header()], rule)
			s.say(r.from.at, strings.Fields(rule.String())...)
			h.markWithLists(r.section, r.from)
			h.valueDifferences(front, r.from, rule)
		}
	}
	if count > 0 && l != nil {
		s.readRequests()
	}
}

const onlyListenerReads = "only the service that listens reads requests: give it `http`, and add this to the service behind it"

// sectionRule is a header rule and where it stands.
type sectionRule struct {
	headerRule
	section *proxy
}

// inOrderOfEffect returns the rules of sections as haproxy applies them: a response passes the
// sections backwards, and then the rules of http-after-response.
func inOrderOfEffect(sections []*proxy) (all []sectionRule) {
	add := func(p *proxy, response, after bool) {
		for _, r := range p.headers {
			if p.http() && r.response == response && (r.from.arg(0) == "http-after-response") == after {
				all = append(all, sectionRule{r, p})
			}
		}
	}
	for _, p := range sections {
		add(p, false, false)
	}
	for _, after := range []bool{false, true} {
		for _, p := range slices.Backward(sections) {
			add(p, true, after)
		}
	}
	return all
}

// valueDifferences reports where a rule gives another result than in haproxy.
func (h *haproxy) valueDifferences(front *proxy, from *statement, rule state.HeaderRule) {
	unusual := func(bind *statement) bool {
		_, port, _ := splitAddress(bind.arg(1))
		return port != "80" && port != "443"
	}
	parts, _ := state.SplitHeaderValue(rule.Value)
	for _, part := range parts {
		switch {
		case part.Variable == state.VarHost && slices.ContainsFunc(front.binds, unusual):
			h.notes.add(missing, from.at, from.subject(3), "$host is the name without a port: write $host:$port if the port is needed")
		case part.Variable == state.VarCertSubject:
			h.notes.add(missing, from.at, from.subject(3), "$client_cert_subject has the form CN=a,O=b where haproxy has /O=b/CN=a: check what the servers expect")
		}
	}
}

// routedHeaders reports rules of a frontend that apply in another order behind a route.
func (h *haproxy) routedHeaders(front, back *proxy) {
	for _, r := range front.headers {
		clashes := func(other headerRule) bool {
			return other.response && strings.EqualFold(other.name, r.name)
		}
		if r.response && back != front && slices.ContainsFunc(back.headers, clashes) {
			h.notes.add(missing, r.from.at, r.from.subject(3), "a backend has a rule for this header too, which pen applies last and haproxy first: remove one of them")
		}
	}
}

func (p *proxy) setsHost() bool {
	return slices.ContainsFunc(p.headers, func(r headerRule) bool { return !r.response && strings.EqualFold(r.name, "host") })
}
