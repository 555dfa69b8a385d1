package route

import (
	"cmp"
	"slices"

	"pen/state"
)

// paths are the routes of one name, in groups that are in order of precedence.
type paths []pathGroup

// pathShape says which bytes of a request's path a route compares.
type pathShape struct {
	exact          bool
	prefix, suffix int // their lengths
}

// pathGroup has the routes of one shape, so one look-up finds all that may match.
type pathGroup struct {
	pathShape
	routes []pathRoute            // in order of precedence
	byText map[string][]pathRoute // the same, by prefix and suffix in lower case; nil: there are few
}

// maxScanned is the number of routes up to which comparing them all is faster than a look-up.
const maxScanned = 4

// routesByName collects routes, in any order.
type routesByName map[string][]pathRoute

func (names routesByName) indexed() map[string]paths {
	all := make(map[string]paths, len(names))
	for name, routes := range names {
		all[name] = newPaths(routes)
	}
	return all
}

func newPaths(routes []pathRoute) (all paths) {
	slices.SortFunc(routes, func(a, b pathRoute) int {
		if order := a.Compare(b.Path); order != 0 {
			return order
		}
		return cmp.Compare(a.Path.String(), b.Path.String()) // two routes with nocase can tie
	})
	groupOf := map[pathShape]int{}
	for _, r := range routes {
		shape := pathShape{r.Kind == state.PathExact, len(r.Path.Prefix), len(r.Suffix)}
		if _, known := groupOf[shape]; !known {
			groupOf[shape] = len(all)
			all = append(all, pathGroup{pathShape: shape})
		}
		g := &all[groupOf[shape]]
		g.routes = append(g.routes, r)
	}
	for i := range all {
		all[i].index()
	}
	return all
}

func (g *pathGroup) index() {
	if len(g.routes) <= maxScanned {
		return
	}
	g.byText = make(map[string][]pathRoute, len(g.routes))
	for _, r := range g.routes {
		text := string(appendLower(nil, []byte(r.Path.Prefix+r.Suffix)))
		g.byText[text] = append(g.byText[text], r)
	}
}

// name returns the name pattern of the routes. There is at least one.
func (all paths) name() string { return all[0].routes[0].name }

func (all paths) best(urlPath []byte, wider *pathRoute) *pathRoute {
	for i := range all {
		routes := all[i].routes
		if all[i].byText != nil {
			routes = all[i].candidates(urlPath)
		}
		for j := range routes {
			if r := &routes[j]; r.Matches(urlPath) || (wider != nil && r.takesFrom(wider, urlPath)) {
				return r
			}
		}
	}
	return nil
}

// candidates returns the routes of g whose prefix and suffix urlPath has in some letter case.
func (g *pathGroup) candidates(urlPath []byte) []pathRoute {
	if len(urlPath) < g.prefix+g.suffix || (g.exact && len(urlPath) != g.prefix) {
		return nil
	}
	var room [256]byte
	text := appendLower(room[:0], urlPath[:g.prefix])
	text = appendLower(text, urlPath[len(urlPath)-g.suffix:])
	return g.byText[string(text)]
}

// appendLower appends text with its ASCII letters in lower case.
func appendLower(out, text []byte) []byte {
	for _, c := range text {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		out = append(out, c)
	}
	return out
}
