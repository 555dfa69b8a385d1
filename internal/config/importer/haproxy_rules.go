package importer

import (
	"cmp"
	"slices"
	"strings"

	"pen/state"
)

// stage is a set of rules. A request passes the stages in this order, wherever their lines stand.
type stage uint8

const (
	atConnection stage = iota + 1 // before the PROXY header is read
	atSession
	atContent // a backend's rules begin here
	atMonitor // this stage and the later ones, except atSwitch, need mode http
	atBlock
	atRequest
	atRewrite
	atRedirect
	atSwitch
)

var stages = map[string]stage{
	"connection": atConnection, "session": atSession, "content": atContent, "monitor-uri": atMonitor, "block": atBlock,
	"http-request": atRequest, "reqrep": atRewrite, "reqirep": atRewrite, "redirect": atRedirect, "use_backend": atSwitch,
}

// rule is a line that takes part in deciding what becomes of a request.
type rule struct {
	*statement
	section *proxy
	title   string // the words up to the action
	stage   stage
	when    predicate

	accepts bool         // it skips the remaining rules of its stage
	refuses bool         // it has an answer that keeps the client out
	answer  string       // the lines of pen's configuration that give its answer
	headers []headerRule // the header rules that belong to the answer
	slash   *slashRedirect
	strip   *strip
	to      *proxy

	applied, untestable bool
	reported            map[string]bool
}

// report adds a note about the rule, unless the rule has had this text before.
func (r *rule) report(s severity, text string) {
	if r.reported == nil {
		r.reported = map[string]bool{}
	}
	if !r.reported[text] {
		r.reported[text] = true
		r.section.h.notes.add(s, r.at, r.title, text)
		r.markApplied()
	}
}

func (r *rule) markApplied() {
	if !r.applied {
		r.applied = true
		r.section.h.markWithLists(r.section, r.statement)
	}
}

// note adds a note about the rule that is reported only if part of its section gets into the new file.
func (r *rule) note(s severity, text string) {
	r.section.note(s, r.at, r.title, text)
	r.markApplied()
}

// guards reports whether the rule keeps requests from the servers, by itself or by its backend. Any
// answer counts, since a redirect may lead to a login.
func (r *rule) guards() bool { return r.answer != "" || (r.to != nil && r.to.guarded) }

// blockingIf returns the severity of a loss, given whether it can let refused requests in.
func blockingIf(opens bool, otherwise severity) severity {
	if opens {
		return blocking
	}
	return otherwise
}

// addRule stores a rule's line for readRules, since its acl lines and its backend may come later in
// the file.
func (p *proxy) addRule(s *statement) { p.ruleLines = append(p.ruleLines, s) }

// readRules puts the rules of a section into the order in which they apply. The default backend is
// the last.
func (p *proxy) readRules() {
	for _, s := range p.ruleLines {
		if r := p.readRule(s); r != nil {
			p.rules = append(p.rules, r)
			p.guarded = p.guarded || (r.answer != "" && (r.answer != toHTTPS || p.canBeBypassed(s)))
		}
	}
	for _, r := range p.headers {
		p.guarded = p.guarded || (!r.Response && r.Action != state.HeaderAdd && p.canBeBypassed(r.from))
	}
	p.guarded = p.guarded ||
		len(p.servers) == 0 ||
		p.set["disabled"] != nil ||
		slices.ContainsFunc(p.notes, func(n remark) bool { return n.severity == blocking })
	slices.SortStableFunc(p.rules, func(a, b *rule) int { return cmp.Compare(a.stage, b.stage) })
	last := &rule{
		statement: &statement{at: p.at},
		section:   p,
		title:     p.kind + " " + p.name,
		stage:     atSwitch,
		to:        p,
	}
	if s := p.set["default_backend"]; s != nil && p.kind != "backend" {
		last.statement, last.title = s, s.arg(0)
		if !last.readBackend(s.arg(1)) {
			last.to = p
		}
	}
	p.rules = append(p.rules, last)
}

// canBeBypassed reports whether another section leads to a server of p without the rule s.
func (p *proxy) canBeBypassed(s *statement) bool {
	own := map[string]bool{}
	for _, v := range p.servers {
		own[v.arg(2)] = true
	}
	same := func(line *statement) bool { return line.subject(3) == s.subject(3) }
	return slices.ContainsFunc(p.h.proxies, func(other *proxy) bool {
		return slices.ContainsFunc(other.servers, func(v serverLine) bool { return own[v.arg(2)] }) &&
			!slices.ContainsFunc(other.ruleLines, same) && !slices.ContainsFunc(other.headers, func(r headerRule) bool { return same(r.from) })
	})
}

var refuses = words("reject deny silent-drop tarpit block auth")

// readRule parses a rule's line. It adds a note and returns nil if the rule is not translated.
func (p *proxy) readRule(s *statement) *rule {
	first := map[string]int{"http-request": 1, "tcp-request": 2}[s.arg(0)]
	r := &rule{
		statement: s,
		section:   p,
		title:     s.subject(first + 1),
		stage:     cmp.Or(stages[s.arg(0)], stages[s.arg(1)]),
	}
	if r.stage >= atMonitor && r.stage < atSwitch && !p.http() {
		r.note(needless, "haproxy ignores this without `mode http`")
		return nil
	}
	action := s.arg(first)
	args, condition := splitCondition(action, s.args(first+1))
	ok := false
	switch {
	case action == "accept", action == "allow":
		r.accepts = true
		ok = true
	case r.stage == atSwitch:
		ok = r.readBackend(s.arg(1))
	case r.stage == atMonitor:
		r.answer, condition, ok = "respond 200", []string{"if", "{", "path", s.arg(1), "}"}, true
		if s.arg(1) == "/" { // no other path is likely to be the application's as well
			r.note(danger, "routes ignore the query, so requests such as /?page=2 no longer reach the servers: give the monitor its own path")
		}
	case refuses[action], action == "return":
		ok = r.readResponse(action, args)
	case action == "redirect":
		ok = r.readRedirect(args)
	case r.stage == atRewrite, action == "set-path", action == "set-uri", strings.HasPrefix(action, "replace-path"):
		ok = r.readStrip(action, args)
	case strings.HasPrefix(action, "set-var("):
		p.setVariable(r.stage, strings.TrimPrefix(action, "set-"), s.text(first+1))
		r.note(needless, "the lines that use the variable are translated or reported separately")
	case strings.HasPrefix(action, "track-sc"), strings.HasPrefix(action, "sc-"):
		r.note(needless, "the lines that use the counter are reported separately")
	case action == "capture", action == "set-log-level":
		r.note(needless, noLog)
	case action == "cache-use":
		r.note(missing, "pen has no cache, so the servers get all requests")
	case action == "set-src":
		r.note(blocking, "put the upstream proxies into an access list, and name it in `client_from HEADER LIST`")
	case action == "expect-proxy":
		r.note(blocking, "put the upstream balancers into an access list, and name it in `proxy_in`")
	default:
		r.note(blocking, noChange)
	}
	if !ok {
		return nil
	}
	r.when = p.readPredicate(s, condition)
	return r
}

// setVariable lets a variable stand for a fetch, if every request reaches the rule that sets it, and
// no other rule sets the variable or rewrites the path that it holds.
func (p *proxy) setVariable(at stage, variable, fetch string) {
	changes := 0
	for _, s := range p.ruleLines {
		rewrites := strings.Contains(s.arg(1), "-path") || s.arg(1) == "set-uri" || stages[s.arg(0)] == atRewrite
		if strings.HasSuffix(s.arg(1), variable) ||
			(strings.HasSuffix(s.arg(2), variable) && s.arg(0) == "tcp-request") ||
			(samples[fetch] == ofPath && rewrites) {
			changes++
		}
	}
	skipped := slices.ContainsFunc(p.rules, func(above *rule) bool { return above.accepts && above.stage == at })
	if changes == 1 && !skipped {
		p.variables[variable] = fetch
	}
}

func (r *rule) readBackend(name string) bool {
	r.to = r.section.h.byName[name]
	switch {
	case strings.Contains(name, "%["):
		r.note(blocking, "the name of the backend is computed, so the rule is left out: write a `route` for each name")
	case r.to == nil:
		r.note(blocking, "the file has no such backend, so the rule is left out")
	}
	return r.to != nil
}

// outcome is what happens to a request. If it has neither a backend nor an answer, the request is not
// served.
type outcome struct {
	back    *proxy // its servers get the request
	answer  string
	headers *proxy  // the backend whose header rules apply to the answer
	strip   string  // the prefix that the path loses
	clients clients // the clients that are admitted

	guardKey string // see keyOfGuards
}

// decision is an outcome, and the rule that has led to it.
type decision struct {
	outcome
	by     *rule
	guards []guard // refuse some of the requests that have this outcome
}

func (d decision) isRefusal() bool { return d.by.refuses || (d.back == nil && d.answer == "") }

const untestable = "pen cannot test all of this condition: "

// decide runs the rules on a request as haproxy would. The result's by is nil if no rule answers the
// request or chooses a backend.
func decide(rules []*rule, q request) (d decision) {
	var accepted stage
	var exception *rule // an untestable rule that might have accepted the request
	diverted := false   // another backend might have got it
	samePath := true    // q.path is still the path that haproxy's rules would see
	for ; len(rules) > 0; rules = rules[1:] {
		r := rules[0]
		if r.stage == accepted {
			continue
		}
		if !samePath && r.strip == nil && r.testsAny(ofPath) {
			r.report(blockingIf(q.refusesSome, danger), "an earlier rule rewrites paths that `strip` leaves as they are, and this rule now tests them as the client sent them: "+
				"add a `route` for each such path that matters")
		}
		var guards []guard
		switch holds := r.when.holds(&q); {
		case holds == no:
			continue
		case holds == maybe && r.accepts:
			exception = r
			continue
		case holds == maybe:
			var ok bool
			guards, ok = r.guardsFor(q)
			if !ok {
				r.reportUntestable()
				diverted = diverted || r.to != nil
				continue
			}
		}
		r.markApplied()
		if exception != nil && exception.stage == r.stage && !r.accepts {
			exception.report(danger, untestable+"the rules below now also apply to the requests that this one allowed")
		}
		switch {
		case guards != nil:
			d.guards = append(d.guards, guards...)
		case r.accepts:
			accepted = r.stage
		case r.strip != nil:
			lost, exact := r.cut(&q)
			d.strip, samePath = d.strip+lost, samePath && exact
		case r.slash != nil:
			if answer := r.appendSlash(&q); answer != "" {
				return decision{outcome{answer: answer}, r, d.guards}
			}
		case r.answer == toHTTPS && q.tls:
			r.report(blocking, "`redirect https` applies to clients without TLS, so the others are served now")
		case r.answer != "":
			if d.strip != "" && (r.answer == toHTTPS || strings.Contains(r.answer, "$path")) {
				r.report(danger, "a redirect has the path that the client sent, including the prefix that an earlier rule removed")
			}
			if diverted && strings.HasPrefix(r.answer, "redirect to") {
				r.report(blocking, "the requests of a skipped use_backend get this redirect too, and may loop: add their routes")
			}
			d = decision{outcome{answer: r.answer}, r, d.guards}
			if r.section != q.proxy && slices.ContainsFunc(r.section.headers, headerRule.isAfterResponse) {
				d.headers = r.section
			}
			return d
		default:
			d.by = r
			accepted = 0
			exception = nil
			r.to.used()
			if len(r.to.servers) > 0 && r.to.set["disabled"] == nil {
				d.back = r.to
			}
			rules = append([]*rule{r}, r.backendRules()...)
		}
	}
	return d
}

// backendRules returns the backend's rules that a request passes after r has chosen that backend.
func (r *rule) backendRules() []*rule {
	if r.to == nil || r.to == r.section {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(r.to.rules), func(b *rule) bool {
		return b.stage < atContent || b.stage == atMonitor || b.stage == atSwitch
	})
}

// reportUntestable reports a rule that is skipped for a request, although it may apply.
func (r *rule) reportUntestable() {
	limit := slices.IndexFunc(r.when.tests, func(t *test) bool { return t.advice != "" })
	isUnknown := func(t *test) bool { return t.sample == ofUnknown && t.advice == "" }
	switch {
	case r.untestable: // the rule has been reported already
	case r.arg(1) == "auth":
		r.report(blocking, noAuth)
	case r.guards() && limit >= 0 && !slices.ContainsFunc(r.when.tests, isUnknown): // or the advice would replace only a part
		r.report(blocking, r.when.tests[limit].advice)
	case r.guards():
		r.report(blocking, untestable+noFilter)
	case r.to != nil:
		r.report(danger, untestable+"the rule is skipped unless it is certain to apply, so add a `route` for its names and paths, or `divert` for a method or header")
	default:
		r.report(danger, untestable+"the rule is skipped unless it is certain to apply, so add a `route` for its names and paths")
	}
	r.untestable = true
}
