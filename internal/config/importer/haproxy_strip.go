package importer

import (
	"regexp"
	"slices"
	"strings"
)

// stripRule is a rule that cuts a prefix off the path.
type stripRule struct {
	from   *statement
	prefix string
}

// stripForms are the usual ways to write one. The first group is the prefix.
var stripForms = func() (all []*regexp.Regexp) {
	const prefix, slash = `((?:/[\w~.-]+)+)`, `(?:/|/\?|/\*|\[/\]\?)`
	for _, form := range []string{
		`http-request replace-(?:path|pathq) \^?` + prefix + slash + `\(\.\*\)\$? /\\1`,
		`http-request replace-(?:path|pathq) \^?` + prefix + `\((?:/\)\?|/\|\$\))\(\.\*\)\$? /\\2`,
		`http-request replace-(?:path|pathq) \^?` + prefix + `\(/?\.\*\)\$? \\1`,
		`http-request set-path %\[path,regsub\(\^` + prefix + `(?:` + slash + `,/|,)\)\]`,
		`reqi?rep \^\(\[\^\\? :?\]\*\)\\? ` + prefix + slash + `\(\.\*\) \\1\\? /\\2`,
	} {
		all = append(all, regexp.MustCompile(`^`+form+`( if .*)?$`))
	}
	return all
}()

// rewritePath takes over a rule that changes the path, if all that it does is to cut a prefix off.
func (p *proxy) rewritePath(s *statement) {
	for _, form := range stripForms {
		m := form.FindStringSubmatch(s.text(0))
		if m != nil && (m[2] == "" || p.holdsBelow(s, m[1])) {
			p.strips = append(p.strips, stripRule{s, m[1]})
			return
		}
	}
	p.note(danger, s.at, s.subject(2), "`route NAME/PATH SERVICE strip` cuts a prefix off, and pen changes paths in no other way: let the servers do it")
}

// holdsBelow reports whether the condition of s holds for all requests below a prefix.
func (p *proxy) holdsBelow(s *statement, prefix string) bool {
	c := routeCondition{section: p}
	patterns := c.read(s.words[slices.IndexFunc(s.words, func(w word) bool { return w.text == "if" })+1:])
	return slices.ContainsFunc(patterns, func(a pattern) bool { return a.covers(pattern{"*", prefix}) })
}

// routeStrips gives each prefix that is cut off a route, since only a route can do that. back gets
// the requests that match no rule, or is nil.
func (p *proxy) routeStrips(back *proxy) {
	if !p.http() {
		return
	}
	rules := p.rules
	if back != nil {
		rules = append(slices.Clip(rules), backendRule{everything, &statement{at: p.at}, back})
	}
	var all []backendRule
	for i, r := range rules {
		for _, strip := range p.stripsFor(r.to) {
			if below := (pattern{r.name, strip.prefix}); r.pattern != below && r.covers(below) {
				all = append(all, backendRule{below, strip.from, r.to})
			}
		}
		if i < len(p.rules) {
			all = append(all, r)
		}
	}
	p.rules = all
}

// stripsFor returns the prefixes that requests lose on their way from p to back. Those of a frontend
// that chooses among backends do not count: haproxy chooses by the path that is left.
func (p *proxy) stripsFor(back *proxy) []stripRule {
	if back == p || back.answer != nil || len(p.backends) > 0 {
		return back.strips
	}
	return slices.Concat(p.strips, back.strips)
}

// stripsPath reports whether the route for a rule of p cuts its path off.
func (p *proxy) stripsPath(r backendRule) (strips bool) {
	for _, strip := range p.stripsFor(r.to) {
		switch {
		case r.path == strip.prefix:
			strips = true
			p.h.stripped[strip.from] = true
			p.h.markWithLists(r.to, strip.from)
		case strings.HasPrefix(r.path, strip.prefix+"/"):
			p.h.notes.add(danger, strip.from.at, strip.from.subject(2), "`strip` cuts off the whole path of a route, so the route for "+r.name+r.path+" cuts nothing off")
		}
	}
	return strips
}

// lostStrips reports the rules that no route carries out.
func (h *haproxy) lostStrips() {
	for _, p := range h.proxies {
		for _, strip := range p.strips {
			if p.inFile && !h.stripped[strip.from] {
				h.notes.add(danger, strip.from.at, strip.from.subject(2), "no route has this prefix, so it stays in the path: add `route NAME"+strip.prefix+" SERVICE strip`")
			}
		}
	}
}
