package config

import (
	"slices"
	"strings"

	"pen/state"
)

// A request has one Authorization header, and must pass all lines that cover it. So it cannot pass both
// `auth basic` and `auth bearer`.

// sharedAuthorization reports each line of s that can cover a request together with a line of the other
// scheme, in s or in a listening service that leads to s.
func (c *checkRun) sharedAuthorization(s *state.Service) {
	for _, r := range s.Restrictions {
		if !r.HasCredentials() {
			continue
		}
		if owner, rival := c.rivalOf(s, r); owner != nil {
			c.errorf(position{s.Name, r.Subject(), 0}, "%s and `%s` of service %s can cover one request, which cannot have both a password and a key: "+
				"give them separate paths, or add except to the wider line", r.Subject(), rival.Subject(), owner.Name)
		}
	}
}

// rivalOf returns a line of the other scheme that shares requests with r, a line of s. owner is nil if there
// is none. Of two rivals within s, only the line of `auth bearer` has the other as its rival.
func (c *checkRun) rivalOf(s *state.Service, r state.Restriction) (owner *state.Service, rival state.Restriction) {
	for _, from := range append(slices.Clip(c.entriesOf[s.Name]), s) {
		for _, other := range from.Restrictions {
			isReportedThere := from == s && other.Kind == state.RestrictBearer
			if !other.HasCredentials() || other.Kind == r.Kind || isReportedThere || other.When.Excludes(r.When) {
				continue
			}
			bringsBoth := func(way parsedRoute) bool { return way.bringsBoth(r, other, c.parsedRoutes(from)) }
			if slices.ContainsFunc(c.waysTo(from, s), bringsBoth) {
				return from, other
			}
		}
	}
	return nil, rival
}

// waysTo returns the routes by which from sends requests to the service to. A `divert` line, and the service
// itself, count as a route for all paths.
func (c *checkRun) waysTo(from, to *state.Service) []parsedRoute {
	if from == to || slices.ContainsFunc(from.Diverts, func(d state.Divert) bool { return d.To == to.Name }) {
		return []parsedRoute{{}}
	}
	return c.routesTo(from, to)
}

// bringsBoth reports whether some request of r, one of the routes, is covered by both lines. It leaves out
// the unusual spellings of paths, which more lines cover.
func (r *parsedRoute) bringsBoth(a, b state.Restriction, routes []parsedRoute) bool {
	for _, ofA := range r.subtreesOf(a) {
		for _, ofB := range r.subtreesOf(b) {
			both, overlap := ofA.meet(ofB)
			routed, isRouted := both.meet(subtreeOf(r.path))
			if overlap && isRouted && !routed.isExceptedBy(a) && !routed.isExceptedBy(b) && !r.losesAll(routed, routes) {
				return true
			}
		}
	}
	return false
}

// losesAll reports whether another of the routes, for the same name, takes all of a subtree from r.
func (r *parsedRoute) losesAll(t subtree, routes []parsedRoute) bool {
	return r.To != "" && slices.ContainsFunc(routes, func(other parsedRoute) bool {
		return other.name == r.name && other.path.Compare(r.path) < 0 && t.isWithin(other.path)
	})
}

// subtreesOf returns the paths, as clients send them, that a line covers before and after the route's strip.
func (r *parsedRoute) subtreesOf(line state.Restriction) []subtree {
	path := state.ParsePath(line.Path)
	all := []subtree{subtreeOf(path)}
	if sent, reaches := r.asSent(path); reaches && r.Strip {
		all = append(all, subtreeOf(sent))
	}
	return all
}

// A subtree is a path and all below it.
type subtree struct {
	prefix    string
	isPartial bool // the prefix ends at a wildcard, so its last name may go on
}

func subtreeOf(p state.Path) subtree {
	return subtree{p.Prefix, p.Kind != state.PathSegments && p.Kind != state.PathExact}
}

// nameCharacters continue a name in a path, in lower case. A dot does not: /admin also covers /admin.php.
const nameCharacters = "abcdefghijklmnopqrstuvwxyz0123456789-_"

// meet returns the narrower of two subtrees, and whether the other contains it.
func (t subtree) meet(other subtree) (_ subtree, overlap bool) {
	if len(other.prefix) < len(t.prefix) || (len(other.prefix) == len(t.prefix) && other.isPartial) {
		t, other = other, t
	}
	rest, overlap := strings.CutPrefix(strings.ToLower(other.prefix), strings.ToLower(t.prefix))
	endsName := rest == "" || !strings.Contains(nameCharacters, rest[:1])
	return other, overlap && (t.isPartial || endsName)
}

// isWithin reports whether a pattern matches what is below the subtree's path.
func (t subtree) isWithin(p state.Path) bool {
	if t.isPartial {
		return p.Matches([]byte(t.prefix + "any"))
	}
	return p.Matches([]byte(t.prefix + "/any"))
}

func (t subtree) isExceptedBy(line state.Restriction) bool {
	return slices.ContainsFunc(strings.Fields(line.Except), func(open string) bool { return t.isWithin(state.ParsePath(open)) })
}
