package importer

import (
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// Who may connect, by address, becomes an access list. All that looks at anything else is a
// loss, and told.

// accessRule notes a rule that lets clients in or refuses them.
func (p *proxy) accessRule(s *statement) { p.access = append(p.access, s) }

// addressRule is a rule about addresses alone.
type addressRule struct {
	permit  bool
	sources []netip.Prefix
	not     bool // it is about everybody else
	all     bool // it is about everybody
}

// actionOf splits a rule into what it does and when.
func actionOf(s *statement) (action string, rest []word) {
	i := 2
	switch s.arg(0) {
	case "block":
		return "reject", s.words[1:]
	case "http-request":
		i = 1
	}
	if i >= len(s.words) {
		return "", nil
	}
	return s.arg(i), s.words[i+1:]
}

// stages are the sets of rules that a client passes one after the other. To be accepted ends only
// the stage.
var stages = []string{"tcp-request connection", "tcp-request session", "tcp-request content", "block", "http-request"}

// clientList are the entries of the access list that sections ask for together; none: they ask for
// none. Stages that only refuse come first, and one with exceptions can follow them.
func clientList(sections ...*proxy) (entries [][]string, from config.Pos) {
	var last [][]string
	for _, p := range slices.Compact(sections) {
		for _, stage := range stages {
			rules := slices.DeleteFunc(slices.Clone(p.access), func(s *statement) bool { return !strings.HasPrefix(s.text(0), stage) })
			more, understood := p.stageList(rules)
			switch {
			case len(more) == 0:
				continue
			case !slices.ContainsFunc(more, func(e []string) bool { return e[0] == "permit" }):
				entries = append(entries, more...)
			case last == nil:
				last = more
			default:
				for _, s := range understood {
					p.h.notes.add(danger, s.at, s.subject(2), "a service has one access list, which has the rules that count first: work these into it")
				}
			}
			from = understood[0].at
		}
	}
	return append(entries, last...), from
}

// stageList are the entries for the rules of one stage, and the rules that they stand for.
func (p *proxy) stageList(all []*statement) (entries [][]string, understood []*statement) {
	var rules []addressRule
	var exceptions []*statement // that are lost
	for _, s := range all {
		action, rest := actionOf(s)
		for len(rest) > 1 && (rest[0].text == "deny_status" || rest[0].text == "status") {
			rest = rest[2:]
		}
		r := addressRule{permit: action == "accept" || action == "allow"}
		if (r.permit || refuses[action]) && p.condition(&r, rest) {
			rules, understood = append(rules, r), append(understood, s)
			if !r.permit {
				p.lostExceptions(exceptions)
				exceptions = nil
			}
			continue
		}
		if r.permit {
			exceptions = append(exceptions, s)
		}
		p.lostRule(s, action, rest)
	}
	entries, ok := entriesOf(rules)
	for _, s := range understood {
		if !ok {
			action, rest := actionOf(s)
			p.lostRule(s, action, rest)
			continue
		}
		p.markRuleTranslated(s)
	}
	if !slices.ContainsFunc(rules, func(r addressRule) bool { return !r.permit }) {
		return nil, nil
	}
	return entries, understood
}

// lostExceptions reports rules that let some in whom a later rule refuses.
func (p *proxy) lostExceptions(rules []*statement) {
	for _, s := range rules {
		p.h.notes.add(danger, s.at, s.subject(2), "the access list knows addresses alone, and refuses also those whom this let in: change the list")
	}
}

var refuses = words("reject deny silent-drop tarpit")

// markRuleTranslated notes that the new file has a rule, with the lists that it names.
func (p *proxy) markRuleTranslated(s *statement) {
	p.h.markWithLists(p, s)
	if s.arg(0) == "http-request" {
		p.h.notes.add(needless, s.at, s.subject(2), "whom an access list denies is closed, and gets no page; `abuse` can name a server for him")
	}
}

// lostRule says what it means that a rule is not in the new file.
func (p *proxy) lostRule(s *statement, action string, rest []word) {
	text := noFilter
	subject := s.subject(min(len(s.words)-len(rest), 3))
	var condition strings.Builder
	for _, w := range rest {
		condition.WriteString(w.text + " ")
		for _, list := range p.lists[strings.TrimPrefix(w.text, "!")] {
			condition.WriteString(list.text(2) + " ")
			p.h.notes.add(missing, list.at, "acl", "a condition of rules that are not carried over")
		}
	}
	switch on := condition.String(); {
	case strings.Contains(on, "_rate") || strings.Contains(on, "conn_cur") || strings.Contains(on, "_gpc") || strings.HasPrefix(action, "track-") || strings.HasPrefix(action, "sc-"):
		text = noRates
	case action == "accept" || action == "allow":
		p.h.notes.add(needless, s.at, subject, "everybody gets through whom no list refuses")
		return
	case action == "expect-proxy":
		text = "name the balancers in front of pen in an access list, and that list in proxy_in"
	case !refuses[action]:
		text = noChange
	case strings.Contains(on, "src "):
		text = "everybody gets through now: write the addresses as `acl` lines, and name that list in `client_acl`"
	}
	p.h.notes.add(danger, s.at, subject, text)
}

// condition reads the condition of a rule, and reports whether it is about addresses alone.
func (p *proxy) condition(r *addressRule, words []word) bool {
	if len(words) == 0 {
		r.all = true
		return true
	}
	unless := words[0].text == "unless"
	if words[0].text != "if" && !unless {
		return false
	}
	positive, negative, joined := 0, 0, 0
	for words = words[1:]; len(words) > 0; {
		text, not := strings.CutPrefix(words[0].text, "!")
		switch text {
		case "or", "||":
			joined++
			words = words[1:]
			continue
		case "": // "! name"
			return false
		case "{":
			end := 1
			for end < len(words) && words[end].text != "}" {
				end++
			}
			if end == len(words) || !r.addSources(words[1:end]) {
				return false
			}
			words = words[end+1:]
		default:
			if !p.addList(r, text) {
				return false
			}
			words = words[1:]
		}
		if not {
			negative++
		} else {
			positive++
		}
	}
	r.not = (negative > 0) != unless
	// a or b, and neither a nor b: the others are not one list.
	return positive+negative > 0 && (negative == 0 && joined == positive-1 || positive == 0 && joined == 0)
}

// addList adds the addresses of a named acl. It reports whether that has nothing else.
func (p *proxy) addList(r *addressRule, name string) bool {
	if name == "LOCALHOST" {
		r.sources = append(r.sources, netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("::1/128"))
		return true
	}
	for _, s := range p.lists[name] {
		if len(s.words) < 3 || !r.addSources(s.words[2:]) {
			return false
		}
	}
	return len(p.lists[name]) > 0
}

// addSources reads `src ADDRESS...`. It reports whether the words have that form.
func (r *addressRule) addSources(words []word) bool {
	if len(words) < 2 || words[0].text != "src" {
		return false
	}
	for _, w := range words[1:] {
		prefix, ok := parseNetwork(w.text)
		if !ok {
			return false
		}
		r.sources = append(r.sources, prefix)
	}
	return true
}

// parseNetwork reads an address with a length, a mask or nothing behind it.
func parseNetwork(text string) (netip.Prefix, bool) {
	host, mask, _ := strings.Cut(text, "/")
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.Zone() != "" {
		return netip.Prefix{}, false
	}
	bits := addr.BitLen()
	if m, err := netip.ParseAddr(mask); err == nil && m.Is4() {
		bits = 0
		for raw := m.As4(); bits < 32 && raw[bits/8]&(0x80>>(bits%8)) != 0; {
			bits++
		}
		mask = ""
	}
	if mask != "" {
		p, err := netip.ParsePrefix(text)
		return p.Masked(), err == nil
	}
	p, err := addr.Prefix(bits)
	return p, err == nil
}

var everybody = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

// entriesOf makes entries of an access list, if one can say what the rules do. In both the first
// match decides; without one haproxy lets a client in, and a list does the opposite of its last
// entry.
func entriesOf(rules []addressRule) (entries [][]string, ok bool) {
	say := func(permit bool, networks []netip.Prefix) {
		word := "deny"
		if permit {
			word = "permit"
		}
		for _, n := range networks {
			text := n.String()
			if n.IsSingleIP() {
				text = n.Addr().String()
			}
			entries = append(entries, []string{word, text})
		}
	}
	for i, r := range rules {
		switch {
		case r.all:
			say(r.permit, everybody)
			return entries, true
		case !r.not:
			say(r.permit, r.sources)
		case r.permit: // and what follows is about the others alone
			return nil, i == len(rules)-1 && len(entries) == 0
		default:
			// Only those of the rule go on, so what refuses them comes first.
			for _, next := range rules[i+1:] {
				if next.permit || next.not || next.all {
					return nil, false
				}
				say(false, next.sources)
			}
			say(true, r.sources)
			return entries, true
		}
	}
	if n := len(entries); n > 0 && entries[n-1][0] == "permit" {
		say(true, everybody)
	}
	return entries, true
}

// listName is the name of the access list of a service.
func listName(name string) string {
	name = config.PlainServiceName(name)
	if state.CheckListName(name) != nil {
		name = "clients-" + name
	}
	return name
}
