package importer

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"pen/internal/config"
)

// A rule that answers a request (deny, return, redirect) becomes a service with `respond` or
// `redirect to`. If it has a condition about names and paths, a route leads there.

// answer is what a section says to all requests, instead of passing them to a server.
type answer struct {
	line
	loss string // what is left out of it; empty: nothing
}

// readAnswers translates the section's answering rules, and treats the others as it can.
func (p *proxy) readAnswers() {
	rules := slices.Clone(p.answerRules)
	late := func(s *statement) bool { return s.arg(0) == "redirect" } // haproxy runs those after http-request
	rules = append(slices.DeleteFunc(rules, late), slices.DeleteFunc(slices.Clone(p.answerRules), func(s *statement) bool { return !late(s) })...)
	excepted := false // `allow` exempts some requests from the rules that follow
	for _, s := range rules {
		action := "redirect"
		if !late(s) {
			action = s.arg(1)
		}
		switch {
		case action == "allow":
			excepted = true
		case p.answer != nil:
			p.access = slices.DeleteFunc(p.access, func(other *statement) bool { return other == s })
			p.note(needless, s.at, s.subject(2), "an earlier rule answers all requests")
		case (!excepted || late(s)) && p.http() && p.addAnswer(s, action):
			p.access = slices.DeleteFunc(p.access, func(other *statement) bool { return other == s })
		case action == "redirect":
			p.redirect(s)
		case action == "return":
			p.note(danger, s.at, s.subject(2), noAnswer)
		case slices.ContainsFunc(p.answered, func(r backendRule) bool { return r.from.arg(1) != "deny" }):
			p.note(danger, s.at, s.subject(2), "the access list comes first, so a client that it denies no longer gets the answers of earlier rules: move `client_acl` to the services behind the routes")
		}
	}
}

// addAnswer translates one rule, and reports whether that is possible.
func (p *proxy) addAnswer(s *statement, action string) bool {
	args := s.words[slices.IndexFunc(s.words, func(w word) bool { return w.text == action })+1:]
	var condition []word
	if i := slices.IndexFunc(args, func(w word) bool { return w.text == "if" || w.text == "unless" }); i >= 0 {
		args, condition = args[:i], args[i:]
	}
	parse := statusAnswer
	if action == "redirect" {
		parse = redirectAnswer
	}
	a := parse(action, &statement{words: args})
	if a.at = s.at; a.words == nil || new(config.Draft).Add("trial", a.words...) != nil {
		return false
	}
	if len(condition) == 0 {
		p.answer = &a
	} else if !p.routeToAnswer(s, condition, &a) {
		return false
	}
	if a.loss != "" {
		p.note(missing, s.at, s.subject(2), a.loss)
	}
	p.h.markWithLists(p, s)
	return true
}

// routeToAnswer adds the routes for the requests that meet a condition, and reports whether routes
// can say it.
func (p *proxy) routeToAnswer(s *statement, condition []word, a *answer) bool {
	if p.kind == "backend" || condition[0].text != "if" {
		return false
	}
	c := routeCondition{section: p, exactPaths: true}
	patterns := c.read(condition[1:])
	if len(patterns) == 0 || len(p.answered)+len(patterns) > maxPatterns {
		return false
	}
	if slices.ContainsFunc(patterns, func(from pattern) bool { return a.loops(from, c.widened) }) {
		return false
	}
	name := p.name + "-redirect"
	if a.words[0] == "respond" {
		name = p.name + "-" + a.words[1]
	}
	to := &proxy{h: p.h, kind: "backend", name: name, at: s.at, answer: a}
	if i := slices.IndexFunc(p.answered, func(r backendRule) bool { return slices.Equal(r.to.answer.words, a.words) }); i >= 0 {
		to = p.answered[i].to
	}
	for _, one := range patterns {
		p.answered = append(p.answered, backendRule{one, s, to})
	}
	if c.narrowed {
		p.note(danger, s.at, s.subject(2), "a route matches whole parts of names and paths, in their case, so /apiary and /API get through where /api does not: add a `route` for what else is meant")
	}
	cutsFirst := func(strip stripRule) bool {
		return s.arg(0) == "redirect" || strip.from.at.File != s.at.File || strip.from.at.Line < s.at.Line
	}
	if slices.ContainsFunc(p.strips, cutsFirst) && slices.ContainsFunc(patterns, func(one pattern) bool { return one.path != "" }) {
		p.note(danger, s.at, s.subject(2), "haproxy cuts a prefix off before this rule, and routes match the path that the client has sent: add the rule's routes with that prefix too")
	}
	if c.widened {
		p.note(danger, s.at, s.subject(2), "a route also matches the paths below its own, which now get the same answer")
	}
	return true
}

// loops reports whether a is a redirect whose clients may take the same route again, as from /docs
// to /docs/. widened says that the route matches more than the rule did.
func (a *answer) loops(from pattern, widened bool) bool {
	if a.words[0] != "redirect" {
		return false
	}
	to, err := url.Parse(strings.TrimSuffix(a.words[2], "$path"))
	return err == nil && (to.Host == "" || widened && from.path != "") && from.covers(pattern{from.name, to.Path})
}

// statusAnswer reads the arguments of deny and return.
func statusAnswer(action string, args *statement) (a answer) {
	status := map[string]string{"deny": "403", "return": "200"}[action]
	for i := 0; i < len(args.words); i++ {
		switch args.arg(i) {
		case "status", "deny_status":
			i++
			status = args.arg(i)
		case "content-type":
			i++
		case "default-errorfiles":
		default:
			a.loss = "`respond` sends a status with pen's own text: add headers with `header response set`, or let a server send the page"
		}
	}
	a.words = []string{"respond", status}
	return a
}

// redirectAnswer reads the arguments of redirect. It gives no words for what `redirect to` can not
// do.
func redirectAnswer(_ string, args *statement) (a answer) {
	to, code := "", "302"
	for i := 0; i < len(args.words); i += 2 {
		switch value := args.arg(i + 1); {
		case strings.ContainsAny(value, "%$"):
			return a
		case args.arg(i) == "code":
			code = value
		case args.arg(i) == "location":
			to = value
		case args.arg(i) == "prefix" && !strings.HasSuffix(value, "/"):
			to = value + "$path"
		default:
			return a
		}
	}
	a.words = []string{"redirect", "to", to, code}
	return a
}

// withAnswers puts the routes to a frontend's answers before its other routes, as haproxy does. It
// returns the section for the requests that take no route, which is back unless the frontend
// answers them all.
func (p *proxy) withAnswers(back *proxy) *proxy {
	if p.answer != nil {
		p.rules, back = nil, &proxy{h: p.h, kind: "backend", name: p.name + "-rest", at: p.answer.at, answer: p.answer}
	}
	p.rules = slices.Concat(p.answered, p.rules)
	for _, to := range append(backendsOf(p.rules), cmp.Or(back, p)) {
		for _, r := range to.answered {
			if to != p {
				p.note(danger, r.from.at, r.from.subject(2), "a client takes one route, so those who come from another frontend pass this rule: add its routes there")
			}
		}
	}
	return back
}

func backendsOf(rules []backendRule) (all []*proxy) {
	for _, r := range rules {
		all = append(all, r.to)
	}
	return slices.Compact(all)
}
