package outage

import (
	"slices"

	"pen/state"
)

// maxWildPaths bounds the paths that are kept for one wildcard, since each name of a certificate may be tried
// at all of them. One is enough unless a more specific wildcard refuses it.
const maxWildPaths = 8

// wildPaths has some paths that a listener serves for each wildcard name of its routes.
type wildPaths struct {
	byName  map[string][]string // the names are as in the routes, such as "*" and "*.example.com"
	partial []string            // the keys of byName that cannot be looked up by a host's domains
}

// wildPathsOf takes the wildPaths from the samples of a listening service.
func (s *site) wildPathsOf(entry *state.Service, samples []sample) wildPaths {
	w := wildPaths{byName: map[string][]string{}}
	for _, q := range samples {
		name := q.host()
		if !q.hasWildName() || len(w.byName[name]) == maxWildPaths || !s.visit(entry, q).isServed() {
			continue
		}
		if state.IsPartialName(name) && w.byName[name] == nil {
			w.partial = append(w.partial, name)
		}
		w.byName[name] = append(w.byName[name], q.Path)
	}
	return w
}

// of returns the paths of the wildcards that match a host.
func (w wildPaths) of(host string) []string {
	paths := slices.Clone(w.byName["*"])
	for i := range len(host) {
		if host[i] == '.' {
			paths = append(paths, w.byName["*"+host[i:]]...)
		}
	}
	for _, name := range w.partial {
		if state.NameMatches(name, host) {
			paths = append(paths, w.byName[name]...)
		}
	}
	return paths
}
