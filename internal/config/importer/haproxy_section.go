package importer

import (
	"maps"
	"slices"

	"pen/internal/config"
)

// proxy is a section of haproxy: defaults, frontend, backend or listen.
type proxy struct {
	h     *haproxy
	kind  string
	name  string
	at    config.Pos
	lines []config.Pos

	set            map[string]*statement // the last line of each setting, by settingName
	binds          []*statement
	servers        []serverLine
	defaultServers []*statement            // the default-server lines read so far
	lists          map[string][]*statement // acl, by name
	ruleLines      []*statement
	inFile         bool // part of the section is in the new file
	checkRules     []checkRule
	headers        []headerRule // the rules that become `header` lines
	stats          []*statement // the lines that ask for the statistics page
	notes          []remark     // reported only if part of the section gets into the new file

	rules     []*rule            // made of ruleLines
	listTests map[string][]*test // made of lists
	variables map[string]string  // the fetch for which var(NAME) stands
	guarded   bool               // it keeps some requests or headers from its servers, or has none
	reads     bool               // its services can parse requests
	upgraded  bool               // its `mode http` is from upgradeToHTTP

	inner   *proxy // the frontend that is its only server, see findInnerFrontends
	isInner bool   // it is such a frontend

	asFrontend, asBackend int          // how many services with servers were made from this section, in each role
	limited               []config.Pos // its servers that have a maxconn
}

// section begins the section whose heading is s.
func (h *haproxy) section(s *statement) {
	kind, name := s.arg(0), s.arg(1)
	h.now = nil
	h.ignored = ""
	switch kind {
	case "global":
		h.now = h.global
		h.markTranslated(s.at)
	case "defaults":
		h.now = h.inherit(s, &proxy{h: h, set: map[string]*statement{}})
		h.base = h.now
		if name != "" && name != "from" {
			h.defaults[name] = h.now
		}
		h.markTranslated(s.at)
	case "listen", "frontend", "backend":
		if name == "" {
			h.notes.mistake(s.pos(0), "%s without a name", kind)
		}
		h.now = h.inherit(s, h.base)
		h.proxies = append(h.proxies, h.now)
		if kind != "frontend" && h.byName[name] == nil {
			h.byName[name] = h.now
		}
		if len(s.words) > 2 && s.arg(2) != "from" { // as versions before 2.0 allowed it
			h.now.bind(&statement{at: s.at, words: append([]word{{text: "bind", column: 1}}, s.words[2:]...)})
		}
	case "peers":
		h.ignored = kind
		h.peers = append(h.peers, s.at)
	default:
		h.ignored = kind
		h.notes.add(ignoredSections[kind].severity, s.at, kind, ignoredSections[kind].text)
	}
}

// ignoredSections says what is reported for sections that pen has no equivalent for. The sections of
// the last row are only used by other lines, so the loss is reported at these lines.
var ignoredSections = merged(
	dangerous("pen does not forward logs: let the syslog server do it, or give it a service with `protocol udp`", "log-forward"),
	lost("name the certificates in `ssl_certificate`", "crt-store"),
	lost("`acme NAME` and `acme_account` obtain and renew certificates; see also `acme_dns` and `acme_eab_file`", "acme"),
	unneeded("pen uses the system's name servers", "resolvers"),
	lost("start the program with systemd", "program"),
	unneeded(noLog, "ring", "log-profile", "traces"),
	unneeded("the lines that use it are reported separately", "userlist", "mailers", "cache", "http-errors", "fcgi-app", "ruleset"),
)

// inherit makes a section that begins with the settings of another one, by `from NAME` or the
// last defaults.
func (h *haproxy) inherit(s *statement, from *proxy) *proxy {
	for i := 1; i+1 < len(s.words); i++ {
		if s.arg(i) != "from" {
			continue
		}
		if from = h.defaults[s.arg(i+1)]; from == nil {
			h.notes.mistake(s.pos(i+1), "there is no defaults section %q before this line", s.arg(i+1))
			from = h.base
		}
	}
	return from.child(s)
}

// child returns a new section with the heading s, which starts with the settings of p.
func (p *proxy) child(s *statement) *proxy {
	c := &proxy{
		h:              p.h,
		kind:           s.arg(0),
		name:           s.arg(1),
		at:             s.at,
		lines:          []config.Pos{s.at},
		set:            maps.Clone(p.set),
		lists:          map[string][]*statement{},
		defaultServers: slices.Clip(p.defaultServers),
		listTests:      map[string][]*test{},
		variables:      map[string]string{},
	}
	for name, all := range p.lists {
		c.lists[name] = slices.Clip(all)
	}
	c.checkRules = slices.Clip(p.checkRules)
	if p.kind == "defaults" { // rules of named defaults count for the sections that use them
		c.notes, c.stats = slices.Clip(p.notes), slices.Clip(p.stats)
		c.headers, c.ruleLines = slices.Clip(p.headers), slices.Clip(p.ruleLines)
	}
	return c
}

// note stores a note that is reported only if part of the section gets into the new file; see used.
func (p *proxy) note(s severity, at config.Pos, subject, text string) {
	p.notes = append(p.notes, remark{s, at, subject, text})
}

// used records that part of the section is in the new file, and reports its stored notes.
func (p *proxy) used() {
	p.inFile = true
	p.h.markTranslated(p.at)
	for _, n := range p.notes {
		p.h.notes.add(n.severity, n.at, n.subject, n.text)
	}
	p.notes = nil
}

// get returns the line of a setting, or nil, and marks that line as translated.
func (p *proxy) get(name string) *statement {
	s := p.set[name]
	if s != nil {
		p.h.markTranslated(s.at)
	}
	return s
}

// has reports whether the section has a setting, and marks its line as translated.
func (p *proxy) has(name string) bool { return p.get(name) != nil }

// http reports whether the section has `mode http`, and marks its `mode` line as translated.
func (p *proxy) http() bool { return p.get("mode") != nil && p.get("mode").arg(1) == "http" }

// declaresHTTP reports whether the section has `mode http` in the old file, and not from upgradeToHTTP.
func (p *proxy) declaresHTTP() bool { return p.http() && !p.upgraded }
