package outage

import (
	"cmp"
	"strings"

	"pen/proxy"
	"pen/state"
)

// What stands in a sample for the text that a wildcard matches. Both are valid in a request, and unlikely
// to match anything but a wildcard.
const (
	wildLabel   = "-_-"
	wildSegment = "!"
)

// otherMethod stands for the methods that no `divert` line names.
const otherMethod = "OTHER"

// A sample is an example of what clients ask a listener for.
type sample struct {
	proxy.Sample
	pattern   string // the route from which the sample was taken; empty: none
	mayUseTLS bool   // the listener only relays, so pen does not know whether its clients use TLS
}

func (q sample) hasWildName() bool { return strings.Contains(q.Name, wildLabel) }

// host returns the name of q for a message.
func (q sample) host() string { return strings.ReplaceAll(q.Name, wildLabel, "*") }

// String names q for a message.
func (q sample) String() string {
	switch {
	case q.pattern != "":
		return q.pattern
	case q.Name == wildLabel:
		return "a request without a route"
	}
	return q.host()
}

// samplesOf returns a sample that needs no route, and some for each route, `divert` line and name of a
// certificate.
func (s *site) samplesOf(entry *state.Service) []sample {
	base := sample{
		Sample:    proxy.Sample{Name: wildLabel, Path: "/" + wildSegment, TLS: entry.TLS.Enabled()},
		mayUseTLS: !entry.TLS.Enabled() && !entry.HTTP.Heads,
	}
	all := []sample{base}
	for _, pattern := range entry.Routes.Patterns() {
		all = append(all, base.forRoute(pattern, entry.Routes[pattern])...)
	}
	if names := s.certificatesOf(entry).names(); len(names) > 0 {
		wild := s.wildPathsOf(entry, all)
		for _, name := range names {
			all = append(all, s.sampleOfName(entry, base, name, wild))
		}
	}
	all = append(all, base.forDiverts(entry.Diverts)...)
	if entry.HTTP.ClientFrom.Header != "" && !entry.TLS.Enabled() {
		for _, q := range all {
			q.ProxiedHTTPS = true
			all = append(all, q)
		}
	}
	return all
}

// forRoute returns variants of q that a route's pattern matches.
func (q sample) forRoute(pattern string, r state.Route) (all []sample) {
	q.pattern = pattern
	if pattern == state.NonTLS {
		q.TLS = false
		q.mayUseTLS = false
		return []sample{q}
	}
	name, path := r.Split(pattern)
	q.Name = strings.ReplaceAll(name, "*", wildLabel)
	var paths []string
	switch path.Kind {
	case state.PathExact:
		paths = []string{path.Prefix}
	case state.PathWildcard:
		paths = []string{path.Prefix + wildSegment + path.Suffix}
	case state.PathSegments:
		paths = []string{cmp.Or(path.Prefix, "/"), path.Prefix + "/" + wildSegment}
	}
	for _, p := range paths {
		q.Path = p
		all = append(all, q)
	}
	return all
}

// forDiverts returns a variant of q for each `divert` line, and one that meets none of them.
func (q sample) forDiverts(lines state.Diverts) (all []sample) {
	if len(lines) == 0 {
		return nil
	}
	q.Method = otherMethod
	all = append(all, q)
	for _, line := range lines {
		v := q
		if line.Methods != "" {
			v.Method, _, _ = strings.Cut(line.Methods, " ")
		} else {
			v.Field = line.Header + ": " + cmp.Or(line.Text, "1")
		}
		all = append(all, v)
	}
	return all
}

// sampleOfName returns a variant of q for a name of a certificate. If the name is not served at q's path, it
// gets the first of the wild paths at which it is.
func (s *site) sampleOfName(entry *state.Service, q sample, name string, wild wildPaths) sample {
	q.Name = strings.ReplaceAll(name, "*", wildLabel)
	for _, path := range append([]string{q.Path}, wild.of(q.Name)...) {
		q.Path = path
		if s.visit(entry, q).isServed() {
			break
		}
	}
	return q
}
