package importer

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/base/inet"
)

// hasSRV reports whether haproxy takes the server's address for the name of SRV records.
func (s *server) hasSRV() bool { return strings.HasPrefix(s.address, "_") }

// discover sets b.discovered if the server line becomes a `discover` line. It reports whether pen can
// use the line at all.
func (p *proxy) discover(b *backendServer, template bool) bool {
	_, literal := inet.ParseAddr(b.address)
	regular := !b.backup && !b.maintained && b.weight != 0
	switch {
	case b.hasSRV() && !regular:
		p.h.notes.add(danger, b.at, b.from.subject(2), "servers from SRV records are all in service: `discover` has no backup, disabled or weight 0, so these are left out")
		return false
	case b.hasSRV():
		b.discovered = true
		b.destination = "0"
		p.h.notes.add(needless, b.at, b.from.subject(2), "the weights of SRV records count with `leastconn`, `weight` or `hash`")
	case template && regular && !literal && !b.isPath():
		b.discovered = true
	}
	if b.family == "ipv6" && !b.discovered && !literal {
		p.h.notes.add(missing, b.at, "resolve-prefer", "pen uses a name's IPv4 address if it has one: `discover` has `family ipv6`")
	}
	b.resolved = !b.discovered && (b.resolved || template)
	return true
}

// discovery writes the `discover` line for the servers of s from number first on that come from one
// line of the source, and returns how many they are.
func (w *writer) discovery(s *service, first int) int {
	v := &s.servers[first]
	count := slices.IndexFunc(s.servers[first:], func(other server) bool { return other.at != v.at })
	if count < 0 {
		count = len(s.servers) - first
	}
	if slices.ContainsFunc(s.servers[:first], func(other server) bool { return other.discovered && strings.EqualFold(other.address, v.address) }) {
		w.notes.add(danger, v.at, v.address, "a service has one `discover` for each name: this one is left out")
		return count
	}
	words := []string{"discover", v.address}
	pair := func(when bool, key string, value any) {
		if when {
			words = append(words, key, fmt.Sprint(value))
		}
	}
	pair(v.port > 0, "port", v.port)
	pair(true, "slots", fmt.Sprintf("%d-%d", first, first+count-1))
	pair(v.family != "", "family", v.family)
	pair(v.max > 0, "max", v.max)
	pair(v.weight > 0 && !v.hasSRV(), "weight", v.weight)
	pair(v.prio > 0, "prio", v.prio)
	w.add(s.name, line{v.at, words})
	return count
}
