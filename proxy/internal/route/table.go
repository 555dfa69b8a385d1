// Package route finds the service for the name and the path that a client asks for. Apart from names
// with a wildcard inside a label or after the first label, the cost of a look-up does not grow with the
// number of names. Among the paths of a name, it grows only with the number of different lengths. A
// look-up usually does not allocate if the path is in lower case and all servers read it alike.
package route

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"pen/proxy/internal/pathmatch"
	"pen/state"
)

// Table has the routes of a service. It never changes.
type Table struct {
	exact        map[string]paths
	wildcard     map[string]paths // keyed by what follows the "*": ".example.com", or "" for "*" alone
	partial      []paths          // names for which state.IsPartialName holds, in order of precedence
	nonTLS       string
	hasUnopened  bool
	hasPaths     bool
	hasWildNames bool // a name other than "*" contains a wildcard
}

type pathRoute struct {
	state.Path
	Match
	name string
}

// Match is where a request goes. The zero value means that no route matches.
type Match struct {
	Service     string
	Answer      string // the route's own answer in place of a Service, see state.Route
	Passthrough bool   // the name's TLS is not ended, so no request may take this route
	Rewrite
}

// Rewrite is what a route does to a path. The zero value leaves it as it is.
type Rewrite struct {
	Strip  int    // bytes to remove from the beginning of the path
	Prefix string // replaces the bytes that Strip removes from the path
}

// String describes the match for the log.
func (m Match) String() string {
	switch {
	case m.Answer != "":
		return "a route with an answer"
	case m.Service == "":
		return "no route"
	case m.Rewrite != Rewrite{}:
		return "service " + m.Service + " with strip"
	}
	return "service " + m.Service
}

// New makes routes ready for use.
func New(routes state.Routes) *Table {
	t := &Table{hasUnopened: routes.HasUnopened()}
	exact, wildcard, partial := routesByName{}, routesByName{}, routesByName{}
	for pattern, to := range routes {
		if pattern == state.NonTLS {
			t.nonTLS = to.To
			continue
		}
		name, path := to.Split(pattern)
		t.hasPaths = t.hasPaths || name != pattern
		t.hasWildNames = t.hasWildNames || (name != "*" && strings.Contains(name, "*"))
		r := pathRoute{path, Match{Service: to.To, Answer: to.Answer, Passthrough: to.Passthrough}, name}
		names := exact
		if state.IsPartialName(name) {
			names = partial
		} else if rest, ok := strings.CutPrefix(name, "*"); ok {
			name, names = rest, wildcard
		}
		if to.Strip {
			r.Rewrite = Rewrite{len(r.Stripped()), to.Prefix}
		}
		names[name] = append(names[name], r)
	}
	t.exact = exact.indexed()
	t.wildcard = wildcard.indexed()
	t.partial = slices.SortedFunc(maps.Values(partial.indexed()), func(a, b paths) int {
		return state.CompareNames(a.name(), b.name())
	})
	return t
}

// NonTLS returns the service for clients that do not begin with TLS; empty: there is no such route.
func (t *Table) NonTLS() string { return t.nonTLS }

// HasUnopened reports whether there is a `passthrough` or `@nontls` route.
func (t *Table) HasUnopened() bool { return t.hasUnopened }

// HasNames reports whether a request's host can decide its route.
func (t *Table) HasNames() bool { return t.hasWildNames || len(t.exact) > 0 }

// HasPaths reports whether a request's path can decide its route.
func (t *Table) HasPaths() bool { return t.hasPaths }

// Find returns the match for a host name and a path without its query. state.CompareNames defines the
// precedence of names, and state.Path.Compare the precedence of the paths of one name.
//
// It returns an error beside the match if the path is ambiguous: a reading of what the server would get
// has another match, or leaves the prefix that the match strips. It also returns an error for a name
// that is too long to compare with the table's wildcard names, and for a list of names if HasNames
// holds: either would get past a route that refuses it.
func (t *Table) Find(host, urlPath []byte) (Match, error) {
	var room [state.MaxHostName]byte
	name := canonicalHost(room[:0], host)
	m := t.find(name, urlPath)
	if t.hasWildNames && len(name) == 0 && len(host) > state.MaxHostName {
		return m, errLongName
	}
	if t.HasNames() && bytes.IndexByte(host, ',') >= 0 {
		return m, errNameList
	}
	if m.Prefix != "" {
		// If the route only strips a prefix, ".." cannot lead above the server's root. This route adds
		// a prefix, so ".." would reach the server's paths outside that prefix.
		if rest := pathmatch.Read(urlPath[m.Strip:]); rest.Climbs() {
			return m, errDots
		}
	}
	if !t.hasPaths || hasOneReading(urlPath) {
		return m, nil
	}
	path := string(urlPath)
	err := checkReadings(path[m.Strip:], func(reading string) error {
		if m.Strip > 0 {
			if _, climbs := resolveDots(reading); climbs {
				return errClimbs
			}
		}
		whole := cmp.Or(path[:m.Strip]+reading, "/") // the empty path, as in the URL //host, means "/"
		if other := t.find(name, []byte(whole)); other != m {
			return fmt.Errorf("a server may read it as %.100q, which is for %v", whole, other)
		}
		return nil
	})
	if err != nil {
		return m, fmt.Errorf("path %.100q is for %v, but %w", path, m, err)
	}
	return m, nil
}

var (
	errClimbs   = errors.New("it climbs out of the stripped prefix")
	errDots     = errors.New("a server may read a segment of the path as .., and so leave the prefix that the route adds")
	errNameList = errors.New("the host name contains a comma, so a server may read it as a list")
	errLongName = fmt.Errorf("the host name has more than %d characters", state.MaxHostName)
)

func (t *Table) find(host, urlPath []byte) Match {
	r := t.best(host, urlPath, nil)
	if r == nil {
		return Match{}
	}
	// A route with nocase and strip sends its servers the same path for every letter case of the
	// prefix. So the search is repeated, to find a route that takes precedence for any of those
	// spellings.
	if r.NoCase && r.Strip > 0 {
		r = t.best(host, urlPath, r)
	}
	return r.Match
}

// best returns the route that takes a request, or nil. wider is nil, or a route with nocase and strip
// that matches the request. The letter case of the prefix that it strips is then ignored for all
// routes.
func (t *Table) best(host, urlPath []byte, wider *pathRoute) *pathRoute {
	if r := t.exact[string(host)].best(urlPath, wider); r != nil {
		return r
	}
	r, domain := t.bestOfDomains(host, urlPath, wider)
	if len(t.partial) == 0 {
		return r
	}
	text := string(host)
	for _, all := range t.partial {
		if name := all.name(); state.NameMatches(name, text) && state.CompareNames(name, domain) < 0 {
			if better := all.best(urlPath, wider); better != nil {
				return better
			}
		}
	}
	return r
}

// bestOfDomains returns the best route among "*" and names like "*.example.com", and its name.
func (t *Table) bestOfDomains(host, urlPath []byte, wider *pathRoute) (_ *pathRoute, name string) {
	for i := range host {
		if host[i] != '.' {
			continue
		}
		if r := t.wildcard[string(host[i:])].best(urlPath, wider); r != nil {
			return r, r.name
		}
	}
	return t.wildcard[""].best(urlPath, wider), "*"
}

// takesFrom reports whether r would match urlPath if the prefix that wider strips were in another
// letter case. It reports false if the two routes differ only in letter case, since r is then meant for
// its own spelling alone.
func (r *pathRoute) takesFrom(wider *pathRoute, urlPath []byte) bool {
	anyCase := r.Path
	anyCase.NoCase = true
	if !anyCase.Matches(urlPath) || (r.name == wider.name && anyCase.Compare(wider.Path) == 0) {
		return false
	}
	rest := urlPath[wider.Strip:]
	prefix, suffix := r.Path.Prefix[min(wider.Strip, len(r.Path.Prefix)):],
		r.Suffix[max(0, len(r.Suffix)-len(rest)):]
	return state.Path{Kind: state.PathWildcard, Prefix: prefix, Suffix: suffix}.Matches(rest)
}

// canonicalHost appends host in lower case without a final dot, or nothing if it is too long.
func canonicalHost(out, host []byte) []byte {
	if host = bytes.TrimSuffix(host, []byte(".")); len(host) > state.MaxHostName {
		return out
	}
	return appendLower(out, host)
}
