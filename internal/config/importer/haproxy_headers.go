package importer

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// schemes says how clients connect: with TLS, without it, or both.
type schemes uint8

const (
	plain schemes = 1 << iota
	secure
	anyScheme = plain | secure
)

func (l *listener) scheme() schemes { return map[bool]schemes{false: plain, true: secure}[l.tls] }

// headerRule is a rule of pen, and the line that it comes from.
type headerRule struct {
	state.HeaderRule
	from    *statement
	section *proxy
	clients schemes // the clients to which the rule applies
}

func (r headerRule) isAfterResponse() bool { return r.from.arg(0) == "http-after-response" }

// headerAction reports whether s is an action on a header, and if so stores it as a header rule.
func (p *proxy) headerAction(s *statement) bool {
	switch s.arg(1) {
	case "set-header":
		p.header(s, state.HeaderSet, s.arg(2), s.arg(3), s.text(4))
	case "add-header":
		p.header(s, state.HeaderAdd, s.arg(2), s.arg(3), s.text(4))
	case "del-header":
		p.header(s, state.HeaderRemove, s.arg(2), "", s.text(3))
	case "replace-header", "replace-value":
		p.header(s, state.HeaderSet, s.arg(2), computed, "")
	default:
		return false
	}
	return true
}

// editsRequestHeader reports whether any section changes that header of a request. A test of it may then be
// about haproxy's value, while a condition of pen sees only the client's.
func (h *haproxy) editsRequestHeader(name string) bool {
	edits := func(r headerRule) bool { return !r.Response && strings.EqualFold(r.Name, name) }
	return slices.ContainsFunc(h.proxies, func(p *proxy) bool { return slices.ContainsFunc(p.headers, edits) })
}

// computed stands for a value that pen cannot make.
const computed = "%[]"

// namedHeader handles a setting, such as `option originalto`, that puts a value into a request header
// which pen cannot compute.
func (p *proxy) namedHeader(s *statement) {
	name := cmp.Or(map[string]string{"originalto": "X-Original-To", "forwarded": "Forwarded"}[s.arg(1)], s.arg(1))
	if i := slices.Index(s.args(0), "header"); i > 1 {
		name = s.arg(i + 1)
	}
	p.header(s, state.HeaderSet, name, computed, "")
}

// httpResponse translates or reports a line of `http-response` or `http-after-response`.
func (p *proxy) httpResponse(s *statement) {
	switch action := s.arg(1); {
	case p.headerAction(s):
	case refuses[action], action == "redirect", action == "return":
		p.note(blocking, s.at, s.subject(2), "clients get the server's response now: let the servers do this")
	default:
		p.note(missing, s.at, s.subject(2), noChange)
	}
}

// oldHeader translates reqadd and rspadd, which haproxy had before version 2.1. Their values are plain
// text.
func (p *proxy) oldHeader(s *statement) {
	name, value, _ := strings.Cut(s.arg(1), ":")
	value = strings.ReplaceAll(strings.TrimSpace(value), "%", "%%")
	p.header(s, state.HeaderAdd, name, value, s.text(2))
}

// hasCertificate matches a condition that only asks for a client certificate. A rule with $client_cert
// needs no such condition.
var hasCertificate = regexp.MustCompile(`^if( \{ (ssl_fc|ssl_c_used( 1)?|ssl_fc_has_crt|ssl_c_verify 0|ssl_c_der -m found) \})+$`)

const oneSpace = "each run of white space in the value becomes one space"

// header stores the header rule of the line s, for a later `header` line. It reports a rule that pen
// cannot carry out.
func (p *proxy) header(s *statement, action state.HeaderAction, name, value, condition string) {
	r := headerRule{from: s, section: p}
	r.Response, r.Action, r.Name = s.arg(0) == "rspadd" || strings.HasSuffix(s.arg(0), "response"), action, strings.TrimSuffix(name, ":")
	if slices.ContainsFunc(p.ruleLines, func(above *statement) bool {
		return above.arg(0) == s.arg(0) && above.arg(1) == "allow"
	}) {
		p.note(missing, s.at, s.subject(3), "this now also applies to the requests that an `http-request allow` above it exempted")
	}
	if strings.Contains(value, "%[ssl_c_der,base64]") && hasCertificate.MatchString(condition) {
		condition = ""
	}
	spaced := strings.Join(strings.Fields(value), " ")
	if spaced != strings.TrimSpace(value) {
		p.note(missing, s.at, s.subject(3), oneSpace)
	}
	value = variables.Replace(spaced)
	r.Value, r.clients = strings.ReplaceAll(value, "\x00", "%"), p.tlsCondition(condition)
	switch err := r.Check(); {
	case strings.HasPrefix(condition, "-m "):
		p.headers = append(p.headers, r.lose(p.note, "`header` takes no pattern (-m "+s.arg(4)+"): write a `header ... remove` for each name that matches")...)
	case r.clients == 0:
		p.headers = append(p.headers, r.lose(p.note, "`header` has no conditions, but a service behind a `route` can have its own rules")...)
	case r.Response && strings.HasPrefix(s.arg(1), "replace-"):
		p.headers = append(p.headers, r.lose(p.note, "write it as `header response replace` or `append`, whose text is literal")...)
	case value == "%[ssl_fc]":
		with, without := r, r
		with.Value, with.clients, without.Value, without.clients = "1", r.clients&secure, "0", r.clients&plain
		p.headers = append(p.headers, with, without)
	case strings.Contains(value, "%"), strings.Contains(spaced, "%[") && strings.Contains(spaced, "]_"): // the latter would extend a variable's name
		p.headers = append(p.headers, r.lose(p.note, "a value of `header` can contain only text and a few variables, such as $client")...)
	case err != nil:
		p.headers = append(p.headers, r.lose(p.note, "`header` refuses this rule: "+err.Error())...)
	default:
		p.headers = append(p.headers, r)
	}
}

// neededHeader matches the names of headers without which a request fails, means something else, or
// escapes a check.
var neededHeader = regexp.MustCompile(`(?i)^(host|cookie|(proxy-)?authorization|origin|referer|accept|range|expect|destination|(content|if|sec)-.*)$`)

// lose reports a rule that pen cannot carry out, and returns what takes its place. Servers may trust
// a header that haproxy wrote, so they must not get the client's instead.
func (r headerRule) lose(report func(severity, config.Pos, string, string), why string) []headerRule {
	r.Action = state.HeaderRemove
	r.Value = ""
	r.clients = anyScheme
	switch {
	case r.Response, strings.HasSuffix(strings.ToLower(r.Name), "connection") && r.Check() != nil:
		report(missing, r.from.at, r.from.subject(3), why)
	case neededHeader.MatchString(r.Name), r.Check() != nil, r.from.arg(3) == "-m":
		report(blocking, r.from.at, r.from.subject(3), why+"; the servers would get what the client sends")
	default:
		report(missing, r.from.at, r.from.subject(3), why+"; the header is removed instead, so that clients cannot forge it")
		return []headerRule{r}
	}
	return nil
}

// variables replaces haproxy's samples in a header's value with pen's variables.
var variables = strings.NewReplacer(
	"$", "$$", "%%", "\x00", // until it is known that no other % is left
	"%[src]", "$client", "%ci", "$client", "%[dst_port]", "$port", "%fp", "$port",
	"%[ssl_fc,iif(https,http)]", "$scheme", "%[ssl_c_der,base64]", "$client_cert",
	"%[req.hdr(host)]", "$host", "%[req.hdr(Host)]", "$host", "%[hdr(host)]", "$host", "%[hdr(Host)]", "$host",
	"%[ssl_c_s_dn]", "$client_cert_subject", "%{+Q}[ssl_c_s_dn]", "$client_cert_subject",
)

// tlsCondition returns the clients for whom a condition holds, or 0 if it depends on more than TLS.
func (p *proxy) tlsCondition(condition string) schemes {
	if condition == "" {
		return anyScheme
	}
	test, unless := strings.CutPrefix(strings.ReplaceAll(condition, " ", ""), "unless")
	test, negated := strings.CutPrefix(strings.TrimPrefix(test, "if"), "!")
	if lines := p.lists[test]; len(lines) == 1 {
		test = "{" + lines[0].text(2) + "}"
	}
	if test != "{ssl_fc}" {
		return 0
	}
	return map[bool]schemes{false: plain, true: secure}[negated == unless]
}

// forClients returns the header rules for a service whose clients connect by these schemes. A service
// behind routes may have clients with and without TLS.
func (f *frontend) forClients(clients schemes, rules []headerRule) (all []headerRule) {
	const why = "behind a route `header` cannot depend on TLS"
	for _, r := range rules {
		switch {
		case r.clients&clients == 0:
		case r.clients&clients == clients:
			all = append(all, r)
		case r.Value == map[schemes]string{plain: "http", secure: "https"}[r.clients]:
			r.Action = state.HeaderSet
			r.Value = "$scheme"
			all = append(all, r)
			f.h.notes.add(missing, r.from.at, r.from.subject(3), why+"; the header is set to the scheme of every client")
		default:
			all = append(all, r.lose(f.h.notes.add, why)...)
		}
	}
	return all
}

// withoutForgedCertificates returns the rules that apply to a service, after a removal of each header in
// which one of all passes on a client's certificate, unless a rule replaces the client's own already.
func (f *frontend) withoutForgedCertificates(all, applied []headerRule) []headerRule {
	for _, r := range all {
		replaces := func(other headerRule) bool { return other.Header() == r.Header() && other.Action != state.HeaderAdd }
		if r.Response || !strings.Contains(r.Value, "$client_cert") || slices.ContainsFunc(applied, replaces) {
			continue
		}
		f.h.notes.add(missing, r.from.at, r.from.subject(3), "haproxy lets clients forge this header, and the new file removes theirs")
		r.Action = state.HeaderRemove
		r.Value = ""
		applied = slices.Insert(applied, 0, r)
	}
	return applied
}

// headerLines gives s the header rules that apply to its clients.
func (f *frontend) headerLines(s *service, clients schemes, rules []headerRule) {
	h, count, inEffect := f.h, 0, map[string][]state.HeaderRule{}
	for _, r := range f.withoutForgedCertificates(rules, f.forClients(clients, rules)) {
		switch rule := r.HeaderRule; {
		case s.listen == "" && !f.reads:
			h.notes.add(blockingIf(!r.Response, danger), r.from.at, r.from.subject(3), onlyListenerReads)
		case rule.Action == state.HeaderAdd && slices.Contains(inEffect[rule.Header()], rule):
			h.notes.add(missing, r.from.at, r.from.subject(3), "another rule adds the same value, which haproxy sends twice and pen once")
		case count == state.MaxHeaderRules:
			h.notes.add(blocking, r.from.at, r.from.subject(3), fmt.Sprintf("a service has at most %d header rules: the rest is left out", state.MaxHeaderRules))
		default:
			count++
			if rule.Action != state.HeaderAdd {
				delete(inEffect, rule.Header())
			}
			inEffect[rule.Header()] = append(inEffect[rule.Header()], rule)
			s.say(r.from.at, strings.Fields(rule.String())...)
			h.markWithLists(r.section, r.from)
			h.valueDifferences(f.proxy, r.from, rule)
		}
	}
	if count > 0 && s.listen != "" {
		s.readRequests()
	}
}

const onlyListenerReads = "only the service that listens reads requests: give it `http`, and add this to the service behind it"

// inOrderOfEffect returns the rules of the sections that a request passes, as haproxy applies them: a
// response passes the sections backwards, and then the rules of http-after-response.
func inOrderOfEffect(sections ...*proxy) (all []headerRule) {
	sections = slices.Compact(sections)
	add := func(p *proxy, response, after bool) {
		for _, r := range p.headers {
			if p.http() && r.Response == response && r.isAfterResponse() == after {
				all = append(all, r)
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
func (h *haproxy) routedHeaders(front *proxy, d decision) {
	behind := d.by.headers
	if back := cmp.Or(d.back, d.headers); back != nil && back != front {
		behind = slices.Concat(behind, back.headers)
	}
	for _, r := range front.headers {
		clashes := func(other headerRule) bool { return other.Header() == r.Header() }
		if r.Response && (d.back != nil || r.isAfterResponse()) && slices.ContainsFunc(behind, clashes) {
			h.notes.add(missing, r.from.at, r.from.subject(3), "a backend or a response has a rule for this header too, which pen applies last and haproxy first: remove one of them")
		}
	}
}

func (p *proxy) setsHost() bool {
	return slices.ContainsFunc(p.headers, func(r headerRule) bool { return !r.Response && strings.EqualFold(r.Name, "host") })
}
