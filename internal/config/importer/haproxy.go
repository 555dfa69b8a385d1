package importer

import (
	"fmt"
	"strings"

	"pen/internal/config"
)

// haproxy reads a configuration of haproxy.
type haproxy struct {
	notes      *Notes
	env        environment
	conditions conditions

	defaults  map[string]*proxy // by name
	base      *proxy            // the latest `defaults` section
	global    *proxy            // the `global` section
	now       *proxy            // the section being read; nil if its lines are ignored
	ignored   string            // the kind of the ignored section being read
	proxies   []*proxy
	byName    map[string]*proxy // the `backend` and `listen` sections
	listNames map[string]bool   // names of the access lists in the new file
	peers     []config.Pos
	nodes     []string // addresses in a section `peers`

	lines   []config.Pos        // the source lines that hold a statement
	carried map[config.Pos]bool // lines that are in the new file

	listByEntries map[string]string // the names of the access lists, by their joined entries
	targets       []*service        // the services to which routes lead
	steps         int               // see maxSteps
}

func newHaproxy(n *Notes, lookup func(string) (string, bool)) *haproxy {
	h := &haproxy{
		notes: n, env: environment{set: map[string]string{}, lookup: lookup},
		defaults:      map[string]*proxy{},
		byName:        map[string]*proxy{},
		listNames:     map[string]bool{},
		carried:       map[config.Pos]bool{},
		listByEntries: map[string]string{},
	}
	h.base = &proxy{h: h, set: map[string]*statement{}}
	h.global = &proxy{h: h, kind: "global", set: map[string]*statement{}}
	return h
}

// markTranslated records that the source line at this position is translated.
func (h *haproxy) markTranslated(at config.Pos) { h.carried[lineOf(at)] = true }

// markWithLists marks the rule s of section p as translated, and also the acl lines that it names.
func (h *haproxy) markWithLists(p *proxy, s *statement) {
	h.markTranslated(s.at)
	for _, w := range s.words {
		for _, list := range p.lists[strings.TrimPrefix(w.text, "!")] {
			h.markTranslated(list.at)
		}
	}
}

// line passes a statement to the section in which it stands, or begins a new section.
func (h *haproxy) line(s *statement) {
	h.lines = append(h.lines, lineOf(s.at))
	name := s.arg(0)
	switch {
	case haproxySections[name] && (name != "cache" || len(s.words) == 2):
		h.section(s)
	case h.now != nil:
		h.now.lines = append(h.now.lines, s.at)
		h.word(h.now, s)
	case h.ignored == "peers":
		h.peer(s)
	case h.ignored == "resolvers" && name == "nameserver":
		h.nameServer(s)
	case h.ignored != "":
		t := ignoredSections[h.ignored]
		h.notes.add(t.severity, s.at, h.ignored, t.text)
	default:
		h.notes.mistake(s.pos(0), "%q comes before the first section, expected global, defaults, frontend, backend or listen", name)
	}
}

// nameServer reports a `nameserver` line as a danger, unless it names Docker's name server, which is
// also the system's in a container.
func (h *haproxy) nameServer(s *statement) {
	host, port, _ := splitAddress(strings.TrimPrefix(s.arg(2), "udp@"))
	if host == "127.0.0.11" && (port == "53" || port == "") {
		h.notes.add(needless, s.at, "nameserver", "pen uses the system's name servers, and in a Docker container that is this one")
		return
	}
	h.notes.add(danger, s.at, "nameserver", "pen uses the system's name servers: make sure that they resolve the servers' names")
}

// peer takes the address of a node from a section `peers`.
func (h *haproxy) peer(s *statement) {
	h.peers = append(h.peers, s.at)
	if (s.arg(0) != "peer" && s.arg(0) != "server") || len(s.words) < 3 {
		return
	}
	if host, _, ok := splitAddress(s.arg(2)); ok && host != "" {
		h.nodes = append(h.nodes, host)
	}
}

// finish turns the sections into services and cluster nodes, and reports the lines that have had no
// effect.
func (h *haproxy) finish(to *setup) {
	h.services(to)
	if len(h.nodes) > 1 {
		to.nodes = append(to.nodes, h.nodes...)
		to.mostNodes = max(to.mostNodes, countDistinct(h.nodes))
		to.complete = true
	}
	for _, at := range h.peers {
		if to.clustered() {
			h.markTranslated(at)
		} else {
			h.notes.add(missing, at, "peers", "nodes that share their clients are a cluster: see cluster.md, and import keepalived.conf as well")
		}
	}
	for _, at := range h.lines {
		if !h.carried[at] && !h.notes.hasNote(at) {
			h.notes.add(needless, at, "", "no effect on the services of the new file")
		}
	}
}

// subject returns the first words of the statement, shortened and quoted if need be, by which a note
// names it.
func (s *statement) subject(words int) string {
	var all []string
	for i := range min(words, len(s.words)) {
		text := s.words[i].text
		if len(text) > 40 {
			text = text[:40] + "..."
		}
		if text == "" || strings.ContainsFunc(text, func(c rune) bool { return c <= ' ' }) {
			text = fmt.Sprintf("%q", text)
		}
		all = append(all, text)
	}
	return strings.Join(all, " ")
}
