// Package route finds the service for the name and the path that a client asks for. A look-up does
// not grow with the number of names, and allocates only for a path that has several readings.
package route

import (
	"bytes"
	"cmp"
	"slices"
	"strings"

	"pen/state"
)

// Table has the routes of a service. It never changes.
type Table struct {
	exact    map[string]prefixes
	wildcard map[string]prefixes // by what follows the *: ".example.com", or nothing
	hasPaths bool
}

// prefixes are the routes of one name, the longest path first.
type prefixes []prefix

type prefix struct {
	path string
	Match
}

// Match is where a request goes. The zero value means that no route matches.
type Match struct {
	Service string
	Strip   int // bytes to remove from the beginning of the path
}

// New makes routes ready for use.
func New(routes state.Routes) *Table {
	t := &Table{exact: map[string]prefixes{}, wildcard: map[string]prefixes{}}
	patterns := routes.Patterns()
	slices.SortFunc(patterns, func(a, b string) int { return cmp.Compare(len(b), len(a)) })
	for _, pattern := range patterns {
		name, below := state.SplitPattern(pattern)
		t.hasPaths = t.hasPaths || below != ""
		names := t.exact
		if rest, ok := strings.CutPrefix(name, "*"); ok {
			name, names = rest, t.wildcard
		}
		match := Match{Service: routes[pattern].To}
		if routes[pattern].Strip {
			match.Strip = len(below)
		}
		names[name] = append(names[name], prefix{below, match})
	}
	return t
}

// Find returns the match for a host name and a path without its query.
// The name itself counts first, then the longest wildcard, then "*"; of each the longest path.
//
// The path is ambiguous if one of its readings has another match, or leaves the prefix that the match
// strips.
func (t *Table) Find(host, urlPath []byte) (m Match, ambiguous bool) {
	var room [state.MaxHostName]byte
	name := canonicalHost(room[:0], host)
	m = t.find(name, urlPath)
	if !t.hasPaths || hasOneReading(urlPath) {
		return m, false
	}
	return m, !allReadings(string(urlPath), func(reading string) bool {
		if t.find(name, []byte(reading)) != m {
			return false
		}
		if m.Strip == 0 {
			return true
		}
		_, climbs := resolveDots(reading[m.Strip:])
		return !climbs
	})
}

func (t *Table) find(host, urlPath []byte) Match {
	if m := t.exact[string(host)].find(urlPath); m.Service != "" {
		return m
	}
	for i := 1; i < len(host); i++ {
		if host[i] != '.' {
			continue
		}
		if m := t.wildcard[string(host[i:])].find(urlPath); m.Service != "" {
			return m
		}
	}
	return t.wildcard[""].find(urlPath)
}

// find compares whole segments: /api is no prefix of /apiary.
func (all prefixes) find(urlPath []byte) Match {
	for _, p := range all {
		n := len(p.path)
		if n == 0 || len(urlPath) >= n && string(urlPath[:n]) == p.path && (len(urlPath) == n || urlPath[n] == '/') {
			return p.Match
		}
	}
	return Match{}
}

// canonicalHost appends host in lower case without a final dot, or nothing if it is too long.
func canonicalHost(out, host []byte) []byte {
	if host = bytes.TrimSuffix(host, []byte(".")); len(host) > state.MaxHostName {
		return out
	}
	for _, c := range host {
		if 'A' <= c && c <= 'Z' {
			c += 'a' - 'A'
		}
		out = append(out, c)
	}
	return out
}
