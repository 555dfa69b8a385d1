package importer

import (
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// maxPatterns bounds those of a frontend. One more route is for its default backend.
const maxPatterns = state.MaxRoutes - 1

var tooManyRoutes = fmt.Sprintf("a service has at most %d routes, and rules for names and for paths need one for each pair: "+
	"this rule is left out, so its clients take another route", state.MaxRoutes)

// pattern is the requests for a name, or *.NAME, or *, whose path is below a prefix.
type pattern struct{ name, path string }

var everything = pattern{name: "*"}

// intersect is what both match. Two names, like two paths, are nested or have nothing in common.
func (a pattern) intersect(b pattern) (both pattern, ok bool) {
	if !nameCovers(a.name, b.name) {
		a.name, b.name = b.name, a.name
	}
	if len(a.path) > len(b.path) {
		a.path, b.path = b.path, a.path
	}
	return b, a.covers(b)
}

// covers reports whether a matches every request that b matches.
func (a pattern) covers(b pattern) bool {
	if !nameCovers(a.name, b.name) {
		return false
	}
	rest, ok := strings.CutPrefix(b.path, a.path)
	return ok && (rest == "" || rest[0] == '/')
}

// nameCovers reports whether a matches every name that b matches.
func nameCovers(a, b string) bool { return a == b || a[0] == '*' && strings.HasSuffix(b, a[1:]) }

// backendRule is one pattern of a use_backend line.
type backendRule struct {
	pattern
	from *statement
	to   *proxy
}

// withoutOrder turns rules of which the first counts into rules of which the most specific does.
// Where two overlap, what they have in common gets a rule of its own. The first rule that
// does not fit into maxPatterns, and those after it, are returned as left out.
func withoutOrder(rules []backendRule) (all, leftOut []backendRule) {
	seen := map[pattern]bool{}
	for i, later := range rules {
		before := len(all)
		for _, earlier := range rules[:i+1] {
			both, ok := earlier.intersect(later.pattern)
			if !ok || seen[both] {
				continue
			}
			seen[both] = true
			r := rules[slices.IndexFunc(rules, func(r backendRule) bool { return r.covers(both) })]
			r.pattern = both
			all = append(all, r)
		}
		if len(all) > maxPatterns {
			return all[:before], rules[i:]
		}
	}
	return all, nil
}

// routeRule translates a use_backend line whose condition is about names and paths alone, and
// reports whether s is one.
func (p *proxy) routeRule(s *statement) bool {
	to := p.h.backend(s.arg(1))
	if to == nil || s.arg(2) != "if" {
		return false
	}
	c := routeCondition{section: p}
	patterns := c.read(s.words[3:])
	if c.tooMany || len(p.rules)+len(patterns) > maxPatterns {
		p.note(danger, s.at, "use_backend", tooManyRoutes)
		p.markRuleTranslated(s)
		return true
	}
	if len(patterns) == 0 {
		return false
	}
	for _, one := range patterns {
		p.rules = append(p.rules, backendRule{one, s, to})
	}
	if c.narrowed {
		p.note(danger, s.at, "use_backend", "a route matches whole parts of names and paths, so /api is not /apiary: add a `route` for what else is meant")
	}
	p.markRuleTranslated(s)
	return true
}

// routeCondition reads a condition as patterns. Its methods return none for what patterns can not
// say.
type routeCondition struct {
	section  *proxy
	narrowed bool // haproxy matches more
	tooMany  bool // it needs more than maxPatterns

	exactPaths bool // a whole path may stand for a prefix
	widened    bool // one does, so haproxy matches less
}

// read takes tests that must all hold, and `or` between such groups.
func (c *routeCondition) read(words []word) (all []pattern) {
	group := []pattern{everything}
	for i := 0; i < len(words); i++ {
		var test []pattern
		switch text := words[i].text; text {
		case "or", "||":
			all, group = append(all, group...), []pattern{everything}
			continue
		case "{":
			if n := slices.IndexFunc(words[i:], func(w word) bool { return w.text == "}" }); n > 0 {
				test = c.test(words[i+1 : i+n])
				i += n
			}
		default:
			test = c.named(text)
		}
		if c.tooMany = len(all)+len(group)*len(test) > maxPatterns; c.tooMany || len(test) == 0 {
			return nil
		}
		group = intersections(group, test)
	}
	return append(all, group...)
}

func intersections(some, others []pattern) (all []pattern) {
	for _, a := range some {
		for _, b := range others {
			if both, ok := a.intersect(b); ok {
				all = append(all, both)
			}
		}
	}
	return all
}

// named reads an acl, of whose lines one has to hold.
func (c *routeCondition) named(name string) (all []pattern) {
	for _, s := range c.section.lists[name] {
		some := c.test(s.words[min(2, len(s.words)):])
		if len(some) == 0 {
			return nil
		}
		all = append(all, some...)
	}
	return all
}

// fetches say what haproxy looks at, and how it compares unless -m says otherwise.
var fetches = map[string]struct {
	part, method string
	http         bool
}{
	"hdr(host)": {"name", "str", true}, "req.hdr(host)": {"name", "str", true},
	"hdr_end(host)": {"name", "end", true}, "hdr_dom(host)": {"name", "dom", true},
	"path": {"path", "str", true}, "path_beg": {"path", "beg", true}, "url_beg": {"path", "beg", true},
	"req.ssl_sni": {"name", "str", false}, "req_ssl_sni": {"name", "str", false},
	"ssl_fc_sni": {"name", "str", false}, "ssl_fc_sni_end": {"name", "end", false},
}

// test reads `FETCH [-i] [-m METHOD] VALUE...`.
func (c *routeCondition) test(words []word) (all []pattern) {
	s := statement{words: words}
	f, ok := fetches[strings.TrimSuffix(strings.ToLower(s.arg(0)), ",lower")]
	if !ok || f.http && !c.section.http() {
		return nil
	}
	for i := 1; i < len(words); i++ {
		switch value := s.arg(i); value {
		case "-i":
			c.narrowed = c.narrowed || f.part == "path"
		case "-m":
			i++
			f.method = s.arg(i)
		default:
			some := c.value(f.part+" "+f.method, value)
			if len(some) == 0 {
				return nil
			}
			all = append(all, some...)
		}
	}
	return all
}

func (c *routeCondition) value(comparison, value string) (all []pattern) {
	var texts []string
	switch {
	case value == "", value[0] == '-', strings.Contains(value, "*"):
	case comparison == "path beg" && value[0] == '/':
		texts, c.narrowed = []string{"*" + value}, c.narrowed || !strings.HasSuffix(value, "/")
	case comparison == "path str" && c.exactPaths && value[0] == '/' && value != "/":
		texts, c.widened = []string{"*" + value}, true
	case strings.Contains(value, "/"):
	case comparison == "name str":
		texts = []string{value}
	case comparison == "name end" && value[0] == '.':
		texts = []string{"*" + value}
	case comparison == "name end", comparison == "name dom":
		texts, c.narrowed = []string{value, "*." + value}, true
	}
	for _, text := range texts {
		text, err := state.ParsePattern(text)
		if err != nil {
			return nil
		}
		name, path := state.SplitPattern(text)
		all = append(all, pattern{name, path})
	}
	return all
}

// target is a service that routes lead to, and the section that it was made of.
type target struct {
	*service
	back *proxy
}

// routed is what the listeners of a frontend with routes have in common, and the services that the
// routes lead to. The servers for all others are one of these: while a service with servers is
// full, its routes wait.
func (h *haproxy) routed(to *setup, p, others *proxy, port int) (front service, targets []target) {
	h.restrict(to, &front, p)
	for _, word := range []string{"maxconn", "backlog"} {
		if s := p.get(word); s != nil {
			h.notes.add(missing, s.at, word, "services behind routes share no limit: give each its `conn_max`, and `backlog` to the one that listens")
		}
	}
	rules, leftOut := withoutOrder(p.rules)
	for _, r := range leftOut {
		h.notes.add(danger, r.from.at, "use_backend", tooManyRoutes)
	}
	if others != nil && !slices.ContainsFunc(rules, func(r backendRule) bool { return r.pattern == everything }) {
		rules = append(rules, backendRule{everything, &statement{at: p.at}, others})
	}
	made := map[*proxy]*service{}
	for _, r := range rules {
		if made[r.to] == nil {
			made[r.to] = h.target(to, p, r.to, port)
			targets = append(targets, target{made[r.to], r.to})
			if p.http() && r.to.answer == nil {
				h.forwarded(&front, p, r.to)
				h.routedHeaders(p, r.to)
			}
		}
		front.routes = append(front.routes, route{r.from.at, r.name + r.path, made[r.to], p.stripsPath(r)})
	}
	if p.http() {
		front.readRequests()
	}
	return front, targets
}

var ofListeners = words("http http_forwarded conn_max backlog")

// target is a backend as a service that does not listen.
func (h *haproxy) target(to *setup, p, back *proxy, port int) *service {
	s := &service{name: back.name, at: back.at}
	if back != p {
		h.restrict(to, s, back)
		h.headerLines(s, p, nil, back)
		if len(back.redirects) > 0 && back.answer == nil {
			s.say(back.redirects[0].at, "redirect", "https")
		}
	}
	if back.answer != nil {
		if !p.http() {
			h.notes.add(danger, back.answer.at, "backend "+back.name, onlyListenerReads)
		}
		s.say(back.answer.at, back.answer.words...)
		back.used()
		return s
	}
	servers := back.backendServers()
	h.balance(to, s, p, back, servers)
	if s.hasKeyword("http") && !p.http() {
		h.notes.add(missing, back.at, "option forwardfor", "only the service that listens reads requests: give it `http`")
	}
	s.lines = slices.DeleteFunc(s.lines, func(l line) bool { return ofListeners[l.words[0]] })
	for _, b := range servers {
		if b.destination == "" && !b.isPath() || strings.ContainsAny(b.destination, "+-") {
			h.notes.add(danger, b.at, "server", "behind a route a server has one port, whichever the client came to: that of the first `bind`")
		}
	}
	h.addServers(s, port, servers, back)
	back.used()
	return s
}
