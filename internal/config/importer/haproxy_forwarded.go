package importer

import (
	"cmp"
	"slices"
)

// haproxy treats X-Forwarded-For and X-Forwarded-Proto separately, by any rule. pen has one mode
// for both together. The mode follows from what happens to X-Forwarded-For, and each rule that the
// mode does not carry out is a warning.

const (
	forwardedFor   = "x-forwarded-for"
	forwardedProto = "x-forwarded-proto"

	addedTwice = "haproxy sends the client's address twice, and pen once: check servers that count the entries"
)

// forwarded tells servers the clients' addresses in HTTP. Behind routes it is called with the same
// service for each backend. It reports whether the sections ask for a mode.
func (h *haproxy) forwarded(s *service, p, back *proxy) bool {
	var rules []headerRule
	options := []*statement{back.get("option forwardfor")}
	if p.http() {
		rules, options = p.forwardedRules, slices.Insert(options, 0, p.get("option forwardfor"))
	}
	if back != p {
		rules = slices.Concat(rules, back.forwardedRules)
	}
	mode, from := h.forwardedMode(h.forwardFor(options), rules)
	var protoRules []headerRule // those that replace what the client has sent
	byHeader := 0
	for _, r := range rules {
		h.markTranslated(r.from.at)
		if from = cmp.Or(from, r.from); r.name != forwardedProto {
			continue
		}
		isRule := func(other headerRule) bool { return other.from == r.from }
		switch {
		case slices.ContainsFunc(p.headers, isRule), slices.ContainsFunc(back.headers, isRule): // `header` does it
			byHeader++
			protoRules = append(protoRules, r)
		case !p.isTrueProtocol(r):
			h.notes.add(missing, r.from.at, r.from.subject(4), "pen sends the protocol that the client used: `header request set X-Forwarded-Proto` sends another, without a condition")
		case r.action == "add" && mode != "remove":
			h.notes.add(missing, r.from.at, r.from.subject(3), "pen adds this header only if the client has sent none: `header request set X-Forwarded-Proto $scheme` replaces the client's")
		case r.action == "add":
		case mode == "":
			mode, protoRules = "remove", append(protoRules, r)
			h.notes.add(missing, r.from.at, r.from.subject(3), "`http_forwarded remove` replaces the client's X-Forwarded-For, too: behind another proxy use `append`")
		case mode != "remove":
			h.notes.add(missing, r.from.at, r.from.subject(3), "an X-Forwarded-Proto that the client sends passes now: `http_forwarded remove` replaces it, and the client's X-Forwarded-For")
		default:
			protoRules = append(protoRules, r)
		}
	}
	if from == nil || mode == "" && len(rules) == byHeader {
		return false
	}
	if mode == "remove" && !p.reachAllClients(protoRules) {
		h.notes.add(missing, from.at, "X-Forwarded-For", "`http_forwarded remove` replaces the client's X-Forwarded-Proto, too")
	}
	switch mode, other := cmp.Or(mode, "keep"), s.value("http_forwarded"); other {
	case "":
		s.say(from.at, "http")
		s.say(from.at, "http_forwarded", mode)
	case mode:
	default:
		h.notes.add(missing, from.at, from.subject(3), "all routes of a service have one `http_forwarded`, here "+other+": this backend needs "+mode)
	}
	return true
}

// reachAllClients reports whether one of the rules applies to each client of the frontend p that gets
// to a server.
func (p *proxy) reachAllClients(rules []headerRule) bool {
	missesTLS := slices.ContainsFunc(p.binds, func(bind *statement) bool { return bind.hasWord("ssl") })
	missesPlain := p.servesPlain
	for _, r := range rules {
		withTLS, without, _ := p.tlsCondition(r.condition)
		missesTLS, missesPlain = missesTLS && !withTLS, missesPlain && !without
	}
	return !missesTLS && !missesPlain
}

// forwardFor returns the one that counts of a frontend's and a backend's `option forwardfor`, which
// may be nil. if-none applies only if neither omits it.
func (h *haproxy) forwardFor(options []*statement) (counts *statement) {
	for _, option := range slices.Compact(options) {
		if option.hasWord("except") {
			h.notes.add(missing, option.at, "option forwardfor except", "pen adds the address of every client: `http_forwarded keep` adds none if the header is present, whoever sent it")
		}
		if option.hasWord("header") {
			h.notes.add(missing, option.at, "option forwardfor header", "the address is in X-Forwarded-For: configure the servers to read that header")
		}
		if counts == nil || option != nil && counts.hasWord("if-none") && !option.hasWord("if-none") {
			counts = option
		}
	}
	return counts
}

func (s *statement) hasWord(text string) bool {
	return s != nil && slices.ContainsFunc(s.words, func(w word) bool { return w.text == text })
}

// forwardedMode is the word of http_forwarded for what happens to X-Forwarded-For, and the line that
// decides. Without one the header passes as it is. option is `option forwardfor`, or nil; haproxy
// carries it out after the rules.
func (h *haproxy) forwardedMode(option *statement, rules []headerRule) (mode string, from *statement) {
	var removed, added *statement
	for _, r := range rules {
		switch {
		case r.name != forwardedFor:
		case r.condition != "", r.action != "del" && r.value != "%[src]" && r.value != "%ci":
			h.notes.add(missing, r.from.at, r.from.subject(4), "pen sends the client's address, and supports no other value or condition: see `http_forwarded`")
		case r.action == "del":
			removed, added = r.from, nil
		case r.action == "set":
			removed, added = r.from, r.from
		case added != nil:
			h.notes.add(missing, r.from.at, r.from.subject(3), addedTwice)
		default:
			added = r.from
		}
	}
	if option != nil && added != nil && !option.hasWord("if-none") && !option.hasWord("header") {
		h.notes.add(missing, added.at, added.subject(3), addedTwice)
	}
	switch {
	case removed != nil && added == nil && option == nil:
		h.notes.add(missing, removed.at, removed.subject(3), "servers get the client's address in place of the removed header")
		return "remove", removed
	case removed != nil:
		return "remove", removed
	case added != nil:
		return "append", added
	case option.hasWord("if-none"):
		return "keep", option
	case option != nil:
		return "append", option
	}
	return "", nil
}

// isTrueProtocol reports whether a rule for X-Forwarded-Proto gives each client of the frontend p
// the protocol by which it came, or removes what the client claims.
func (p *proxy) isTrueProtocol(r headerRule) bool {
	switch withTLS, without, ok := p.tlsCondition(r.condition); {
	case !ok:
		return false
	case withTLS != without:
		return r.value == "https" && withTLS || r.value == "http" && without
	case r.action == "del", r.value == "%[ssl_fc,iif(https,http)]":
		return true
	}
	return !slices.ContainsFunc(p.binds, func(bind *statement) bool {
		if bind.hasWord("ssl") {
			return r.value != "https"
		}
		return r.value != "http" && p.servesPlain
	})
}
