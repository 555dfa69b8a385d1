package importer

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"pen/state"
)

// In haproxy the first rule that matches decides, and in pen the most specific route. So rules are not
// translated one by one. The names and paths in their conditions divide all requests into classes,
// the rules are run on one request of each class, and a class gets a route where the less specific
// routes would give it another outcome.

const (
	anyName = "*"
	anyPath = "/*"
)

// maxSteps bounds the comparisons of one import to a few seconds.
const maxSteps = 500_000_000

// plannedRoute is the outcome for a name and a path, in which * is any text.
type plannedRoute struct {
	name, path string
	decision
	prefix string // what the route adds again after it has stripped its whole path
}

// routePattern is a name and a path as `route` takes them.
func routePattern(name, path string) string {
	switch {
	case path == anyPath:
		return name
	case strings.Contains(path, "*"):
		return name + path
	}
	return name + "=" + path
}

// covers reports whether the path a matches all that b matches.
func covers(a, b string) bool {
	prefix, suffix, wild := strings.Cut(a, "*")
	return a == b || (wild && strings.HasPrefix(b, prefix) && strings.HasSuffix(b[len(prefix):], suffix))
}

// bySpecificity orders paths from the least to the most specific. It also orders two names, if at
// least one has no wildcard.
func bySpecificity(a, b string) int {
	if !strings.Contains(a, "*") && !strings.Contains(b, "*") {
		return cmp.Compare(a, b)
	}
	star := func(text string) uint { return uint(strings.Index(text, "*")) } // the greatest without one
	return cmp.Or(
		cmp.Compare(star(a), star(b)),
		cmp.Compare(len(a), len(b)),
		cmp.Compare(a, b),
	)
}

// planRoutes returns the routes of a listener. The first is for all requests that take no other.
func (f *frontend) planRoutes(l *listener) (all []plannedRoute) {
	var wildcards []plannedRoute
	names, allNames := f.names()
	for _, name := range names {
		q := request{frontend: f, listener: l, name: name}
		rules := possibleRules(f.routing, &q)
		routes := slices.DeleteFunc(slices.Clone(wildcards), func(r plannedRoute) bool { return !state.NameMatches(r.name, name) })
		f.h.steps += len(wildcards)
		closed := closedFor(name, wildcards)
		paths, complete := f.paths(rules, slices.Concat(routes, closed))
		for _, q.path = range paths {
			if len(all) == state.MaxRoutes || (len(all) > 0 && f.h.steps > maxSteps) {
				complete = false
				break
			}
			r := plannedRoute{name: name, path: q.path, decision: f.decideForAll(rules, q)}
			f.h.steps += len(routes)
			changesNothing := len(routes) > 0 && lookUp(routes, q.path) == r.outcome
			if changesNothing && !r.confirmsBypass(routes, closed) {
				continue
			}
			r.checkStrip(changesNothing)
			if r.closes() {
				closed = append(closed, r)
			}
			if all, routes = append(all, r), append(routes, r); strings.Contains(name, "*") {
				wildcards = append(wildcards, r)
			}
		}
		if !complete || !allNames {
			f.h.notes.add(blocking, f.at, f.kind+" "+f.name, fmt.Sprintf("a service has at most %d routes, and rules for names and for paths need one for each pair: "+
				"routes and refusals are missing from the name %s on", state.MaxRoutes, name))
			break
		}
	}
	return all
}

// closes reports whether the route keeps some clients from the servers.
func (r *plannedRoute) closes() bool {
	isGuarded := slices.ContainsFunc(r.guards, func(g guard) bool { return !g.testsHeader() })
	return r.clients != "" || isGuarded || strings.HasPrefix(r.answer, "respond 4") || strings.HasPrefix(r.answer, "respond 5")
}

// closedFor returns the closing routes among wildcards that may share a host with the name.
func closedFor(name string, wildcards []plannedRoute) []plannedRoute {
	return slices.DeleteFunc(slices.Clone(wildcards), func(r plannedRoute) bool {
		return !r.closes() || (!strings.Contains(name, "*") && !state.NameMatches(r.name, name))
	})
}

// confirmsBypass reports whether r is needed although it changes no outcome: pen refuses an open route that
// leads past a closing one, unless a further route says where those requests go.
func (r *plannedRoute) confirmsBypass(routes, closed []plannedRoute) bool {
	for i := range routes {
		open := &routes[i]
		if open.back != nil && !open.closes() && slices.ContainsFunc(closed, func(c plannedRoute) bool { return r.isWayPast(open, &c) }) {
			return true
		}
	}
	return false
}

// isWayPast reports whether r has the requests that the route open leads past the route closed.
func (r *plannedRoute) isWayPast(open, closed *plannedRoute) bool {
	if closed.path == anyPath {
		isException := state.NameMatches(closed.name, open.name) || open.name == anyName
		return r.path == anyPath && !isException && state.NameMatches(closed.name, r.name)
	}
	if open.name != r.name || open.path == closed.path {
		return false
	}
	prefix, suffix, _ := strings.Cut(closed.path, "*")
	if r.path == closed.path && closed.name != r.name {
		return covers(open.path, prefix+suffix) // pen's check asks only for the shortest path, so /*/b opens /a/b*
	}
	isBelowPrefix := suffix != "" && r.path == open.path+suffix && covers(closed.path, r.path)
	isBelowStrip := open.strip != "" && r.path == open.strip+closed.path
	return covers(open.path, r.path) && (isBelowPrefix || isBelowStrip)
}

// lookUp returns the outcome of the most specific route for a path.
func lookUp(routes []plannedRoute, path string) outcome {
	for _, r := range slices.Backward(routes) {
		if covers(r.path, path) {
			return r.outcome
		}
	}
	return outcome{}
}

// checkStrip clears the outcome's strip, and reports the loss, unless it is the route's whole path.
// pen can strip nothing else. A route that repeats a wider one puts the rest of its path back instead.
func (r *plannedRoute) checkStrip(repeats bool) {
	segments, _, wild := strings.Cut(r.path, "*")
	if wild {
		segments = segments[:strings.LastIndex(segments, "/")]
	}
	if r.strip == "" || r.strip == strings.TrimSuffix(segments, "/") {
		return
	}
	if repeats && strings.HasPrefix(segments, r.strip+"/") {
		r.prefix = strings.TrimSuffix(segments[len(r.strip):], "/")
		return
	}
	for _, other := range slices.Concat(r.by.section.rules, r.by.backendRules()) {
		if other.strip != nil && r.back != nil && strings.Contains(r.strip, other.strip.prefix) {
			other.report(danger, "`strip` removes the whole path of a route, so the route "+routePattern(r.name, r.path)+" strips nothing")
		}
	}
	r.strip = ""
}

// possibleRules returns the rules that may apply to q, a request that is only partly known.
func possibleRules(rules []*rule, q *request) (possible []*rule) {
	for _, r := range rules {
		holds := r.when.holds(q)
		if holds != no {
			possible = append(possible, r)
		}
		if holds == yes && r.to != nil {
			break
		}
	}
	return possible
}

// withBackends returns rules, followed by the rules of the backends that they choose.
func withBackends(rules []*rule) []*rule {
	all, seen := slices.Clone(rules), map[*proxy]bool{}
	for _, r := range rules {
		if !seen[r.to] {
			all, seen[r.to] = append(all, r.backendRules()...), true
		}
	}
	return all
}

// names returns one name of each class, the least specific first.
func (f *frontend) names() (_ []string, complete bool) {
	names := []string{anyName}
	for _, t := range f.tests {
		for _, p := range t.patterns {
			if t.sample.isName() && p.routable && !p.routeless {
				names = append(names, p.name())
			}
		}
	}
	names, complete = withIntersections(names)
	slices.SortFunc(names, func(a, b string) int {
		if !strings.Contains(a, "*") || !strings.Contains(b, "*") {
			return bySpecificity(a, b)
		}
		return state.CompareNames(b, a)
	})
	return slices.DeleteFunc(slices.Compact(names), func(name string) bool { return !isRoute(name) }), complete
}

// withIntersections adds the names, or paths, that have the prefix of one and the suffix of another.
func withIntersections(all []string) (_ []string, complete bool) {
	prefixes, suffixes := map[string]bool{}, map[string]bool{}
	for _, text := range all {
		if parts := strings.Split(text, "*"); len(parts) == 2 {
			prefixes[parts[0]], suffixes[parts[1]] = true, true
		}
	}
	if len(all)+len(prefixes)*len(suffixes) >= maxPaths {
		return all, false
	}
	for prefix := range prefixes {
		for suffix := range suffixes {
			all = append(all, prefix+"*"+suffix)
			for n := 1; n <= len(suffix); n++ { // in /a.php, /a.p and .php overlap
				if strings.HasSuffix(prefix, suffix[:n]) {
					all = append(all, prefix+suffix[n:])
				}
			}
		}
	}
	return all, true
}

// paths returns one path of each class that rules and routes make, the least specific first.
func (f *frontend) paths(rules []*rule, routes []plannedRoute) (_ []string, complete bool) {
	if !f.reads {
		return []string{anyPath}, true
	}
	paths := pathsOf(rules)
	for _, r := range routes {
		paths = append(paths, r.path)
	}
	paths = withStripped(paths, withBackends(rules))
	paths, complete = withIntersections(paths)
	f.h.steps += 100 * len(paths)
	slices.SortFunc(paths, bySpecificity)
	return slices.DeleteFunc(slices.Compact(paths), func(path string) bool { return !isRoute(routePattern(anyName, path)) }), complete
}

// withStripped adds each path below each prefix that a rule strips, see confirmsBypass.
func withStripped(paths []string, rules []*rule) []string {
	all := slices.Clone(paths)
	for _, r := range rules {
		for i := 0; r.strip != nil && i < len(paths) && len(all) < maxPaths/2; i++ {
			all = append(all, r.strip.prefix+paths[i])
		}
	}
	return all
}

const maxPaths = 10 * state.MaxRoutes

// pathsOf returns the paths that rules look for, as the client sends them.
func pathsOf(rules []*rule) []string {
	paths, seen := []string{anyPath}, map[*proxy]bool{}
	for _, r := range slices.Backward(rules) {
		if len(paths) >= maxPaths {
			break
		}
		if r.to != nil && !seen[r.to] {
			paths, seen[r.to] = append(paths, pathsOf(r.backendRules())...), true
		}
		if r.strip != nil {
			for _, later := range paths {
				paths = append(paths, r.strip.prefix+later)
			}
			paths = append(paths, r.strip.prefix, r.strip.prefix+"*")
		}
		for _, t := range r.when.tests {
			for i := 0; i < len(t.patterns) && t.sample == ofPath; i++ {
				path := t.patterns[i].path()
				if paths = append(paths, path); r.slash != nil {
					paths = append(paths, strings.TrimSuffix(path, "*"))
				}
			}
		}
	}
	return paths
}
