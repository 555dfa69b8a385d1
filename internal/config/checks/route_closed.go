package checks

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// A name or path is closed by a route whose service or answer refuses clients. Other routes can lead past it.

// parsedRoute is a route with the parts of its pattern.
type parsedRoute struct {
	state.Route
	pattern, name string
	path          state.Path
}

func parseRoutes(s *state.Service) (all []parsedRoute) {
	for _, pattern := range s.Routes.Patterns() {
		name, path := s.Routes[pattern].Split(pattern)
		all = append(all, parsedRoute{s.Routes[pattern], pattern, name, path})
	}
	return all
}

// asSent undoes the rewriting of r: it returns the path that clients must request so that the servers
// receive served. It returns false if the prefix that r adds rules that path out.
func (r *parsedRoute) asSent(served state.Path) (state.Path, bool) {
	if !r.Strip {
		return served, true
	}
	added := state.Path{Prefix: r.Prefix, NoCase: served.NoCase}
	switch around := (state.Path{Kind: served.Kind, Prefix: served.Prefix, NoCase: served.NoCase}); {
	case added.Matches([]byte(served.Prefix)):
		served.Prefix = r.path.Stripped() + served.Prefix[len(r.Prefix):]
	case served.Kind == state.PathExact || !around.Matches([]byte(r.Prefix)):
		return served, false
	case served.Suffix != "":
		served.Prefix = r.path.Stripped() + "/"
	default:
		served = r.path
	}
	return served, true
}

// hasRoute reports whether s has a route for exactly this name and path, with nocase if the path has
// it.
func hasRoute(s *state.Service, name string, path state.Path) bool {
	r := s.Routes[name+path.String()]
	return r.Exists() && (r.NoCase || !path.NoCase)
}

// forPath returns r with the nocase flag of path, for a message that suggests a new route. The body of an
// answer is left out, since it is not public.
func forPath(r state.Route, path state.Path) state.Route {
	answer := r.OwnAnswer()
	answer.Body = ""
	r.Answer = answer.String()
	r.NoCase = path.NoCase
	return r
}

// refusesAll reports whether a service answers every request with an error.
func refusesAll(s *state.Service) bool { return isRefusal(s.HTTP.Answer()) }

func isRefusal(a state.Answer) bool { return a.Respond >= http.StatusBadRequest }

// closesMore reports whether the service to refuses clients that its listener from admits.
func (c *checkRun) closesMore(to, from *state.Service) bool {
	return refusesAll(to) ||
		requiresMore(to, from) ||
		(to != from && closesAllPaths(to)) ||
		(to.ClientACL != from.ClientACL && c.hasEntries(to.ClientACL))
}

// closesAllPaths reports whether a restriction of the whole service refuses some clients. A condition on a
// header closes nothing, since a client can leave that out.
func closesAllPaths(s *state.Service) bool {
	return slices.ContainsFunc(s.Restrictions, func(r state.Restriction) bool {
		return r.Path == "" && r.Kind != state.RestrictRate && r.When.Header == ""
	})
}

// routesWithoutNames warns of routes that wait for a TLS hello at the port of plain HTTP.
func (c *checkRun) routesWithoutNames(s *state.Service) {
	if s.Listen.Addr.Port() != 80 || s.HTTP.Heads || s.TLS.Enabled() {
		return
	}
	if patterns := s.Routes.Patterns(); slices.ContainsFunc(patterns, func(p string) bool { return p != "*" && p != state.NonTLS }) {
		c.warnf(position{s.Name, "listen", 0}, "routes match only the name in a TLS hello, and clients of this port usually send none: add `http`")
	}
}

// closedRoutes reports each route that opens a closed name or path, up to about MaxErrors of them.
func (c *checkRun) closedRoutes(s *state.Service) {
	var closedNames, closed, open []parsedRoute
	all := parseRoutes(s)
	for _, r := range all {
		switch to := c.View.Target(r.Route); {
		case r.Passthrough && !s.TLS.Enabled() && s.HTTP.Heads: // such a name gets only a redirect
		case isRefusal(r.OwnAnswer()), to != nil && c.closesMore(to, s):
			if r.pattern != r.name {
				closed = append(closed, r)
			} else if strings.Contains(r.name, "*") {
				closedNames = append(closedNames, r)
			}
		case to != nil && !to.HTTP.AnswersAll():
			open = append(open, r)
		}
	}
	limit := len(c.findings) + config.MaxErrors
	for i := 0; i < len(open) && len(c.findings) < limit; i++ {
		for j := range closedNames {
			c.closedName(s, &closedNames[j], &open[i], all)
		}
		c.closedPaths(s, closed, &open[i])
	}
}

// closedName reports the open route r if it takes some of the hosts that the closing route, refusal,
// matches. An open route whose name lies wholly within refusal's is an intended exception.
func (c *checkRun) closedName(s *state.Service, refusal, r *parsedRoute, all []parsedRoute) {
	if state.NameMatches(refusal.name, r.name) || !takesHostsFrom(r.name, refusal.name) {
		return
	}
	for _, name := range commonNames(refusal.name, r.name) {
		decided := slices.ContainsFunc(all, func(o parsedRoute) bool {
			return (o.pattern == o.name || o.path == r.path) &&
				state.NameMatches(o.name, name) &&
				state.CompareNames(o.name, r.name) < 0
		})
		if !decided {
			c.bypass(s, r, refusal, name+r.pattern[len(r.name):], r.path)
		}
	}
}

// commonNames returns route names that lie within both wildcard names a and b. For admin.* and *.test
// they are admin.*.test and admin.test. The list is incomplete if both have two wildcards.
func commonNames(a, b string) (names []string) {
	for _, pair := range [][2]string{{a, b}, {b, a}} {
		head := pair[0][:strings.LastIndexByte(pair[0], '*')]
		_, tail, _ := strings.Cut(pair[1], "*")
		names = append(names, head+"*"+tail, head+tail)
		for n := 1; n <= len(tail); n++ {
			if strings.HasSuffix(head, tail[:n]) {
				names = append(names, head+tail[n:])
			}
		}
	}
	slices.Sort(names)
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool {
		_, err := state.ParsePattern(name)
		return err != nil || !state.NameMatches(a, name) || !state.NameMatches(b, name)
	})
}

// closedPaths reports the open route r for each closed path to which it lets requests through.
func (c *checkRun) closedPaths(s *state.Service, closed []parsedRoute, r *parsedRoute) {
	for _, refusal := range closed {
		path, opens := r.opens(&refusal, s)
		if !opens || hasRoute(s, r.name, path) || slices.ContainsFunc(closed, func(o parsedRoute) bool {
			return o.name == r.name &&
				(o.NoCase || !path.NoCase) &&
				encloses(o.path, path) &&
				o.path.Compare(r.path) < 0
		}) {
			continue
		}
		c.bypass(s, r, &refusal, r.name+path.String(), path)
	}
}

// bypass reports that the route open leads the requests of a pattern past the route refusal. path is that
// of the pattern.
func (c *checkRun) bypass(s *state.Service, open, refusal *parsedRoute, pattern string, path state.Path) {
	at := position{s.Name, "route " + open.pattern, 0}
	if c.ineffective[at] {
		return
	}
	closer := cmp.Or(refusal.To, forPath(refusal.Route, path).Answer)
	if open.Passthrough && passes(s, open.pattern) && path != (state.Path{}) {
		c.refusef(at, "%s lets requests bypass route %s %s, since passthrough hides their paths: write that route for each of the other names",
			at.word, refusal.pattern, closer)
		return
	}
	closing := fmt.Sprintf("route %s %v", pattern, forPath(refusal.Route, path))
	what := fmt.Sprintf("%s lets requests bypass route %s %s: add `%s`, or the same with service %s to keep that open",
		at.word, refusal.pattern, closer, closing, open.To)
	if open.Strip || open.Prefix != "" {
		what += ", and with a `strip PREFIX` that gives its servers the same path as now"
	}
	f := c.finding(true, c.positions[at], config.InService(s.Name, what))
	f.ClosingRoute = closing
	c.findings = append(c.findings, f)
}

// opens reports whether r lets requests reach what the route refusal closes, and returns the path
// pattern of those requests under r's name. Both are routes of s.
func (r *parsedRoute) opens(refusal *parsedRoute, s *state.Service) (state.Path, bool) {
	path := refusal.path
	switch {
	case r.name != refusal.name && !takesHostsFrom(r.name, refusal.name):
		return path, false
	case r.name != refusal.name && r.path != path && encloses(r.path, path): // the name wins
		return path, true
	case r.path.Kind == state.PathExact, r.path.Suffix != "":
		return path, false
	case path.Suffix != "" && r.path.Prefix != path.Prefix && strings.HasPrefix(r.path.Prefix, path.Prefix): // the longer prefix wins
		path.Prefix = r.path.Prefix
		if r.path.Kind == state.PathSegments {
			path.Prefix += "/"
		}
		if !r.Strip || path.Prefix != r.path.Stripped()+"/" { // a narrower route takes every spelling of what is stripped
			path.NoCase = path.NoCase || r.NoCase
		}
		return path, true
	case r.Strip && !encloses(r.path, path) && (r.To == s.Name || r.To == s.Routes[refusal.name].To): // the same servers under a prefix
		path, reaches := r.asSent(path)
		return path, reaches && encloses(r.path, path)
	}
	return path, false
}

// takesHostsFrom reports whether some host matches both names, and goes to the first.
func takesHostsFrom(name, other string) bool {
	if !strings.Contains(name, "*") || !strings.Contains(other, "*") {
		return state.NameMatches(other, name)
	}
	a, b := strings.Split(name, "*"), strings.Split(other, "*")
	endA, endB := a[len(a)-1], b[len(b)-1]
	return state.CompareNames(name, other) < 0 &&
		(strings.HasPrefix(a[0], b[0]) || strings.HasPrefix(b[0], a[0])) &&
		(strings.HasSuffix(endA, endB) || strings.HasSuffix(endB, endA))
}

// encloses reports whether outer matches the shortest path of inner, and does not take precedence over
// inner. If either has nocase, letter case is ignored.
func encloses(outer, inner state.Path) bool {
	inner.NoCase = inner.NoCase || outer.NoCase
	outer.NoCase = inner.NoCase
	return inner.Compare(outer) <= 0 && outer.Matches([]byte(inner.Prefix+inner.Suffix))
}
