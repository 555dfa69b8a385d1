package importer

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/state"
)

// addressClasses divides the clients of a frontend into classes that no rule tells apart.
type addressClasses struct {
	networks []netip.Prefix       // all networks that rules name, the widest first
	classOf  map[netip.Prefix]int // class of a network's addresses outside its narrower networks
	examples []netip.Prefix       // one network per class; the first is for clients that no rule names
}

var everybody = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

func classifyAddresses(tests []*test) addressClasses {
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.sample != ofSource })
	a := addressClasses{networks: slices.Clone(everybody), classOf: map[netip.Prefix]int{}}
	for _, t := range tests {
		a.networks = slices.AppendSeq(a.networks, maps.Keys(t.networks))
	}
	slices.SortFunc(a.networks, func(a, b netip.Prefix) int {
		return cmp.Or(a.Bits()-b.Bits(), a.Addr().Compare(b.Addr()))
	})
	a.networks = slices.Compact(a.networks)
	classes := map[string]int{}
	for _, n := range a.networks {
		var results []byte
		for _, t := range tests {
			results = append(results, byte(truthOf(longestMatch(t.networks, n.Addr(), n.Bits()))))
		}
		if _, known := classes[string(results)]; !known {
			classes[string(results)], a.examples = len(a.examples), append(a.examples, n)
		}
		a.classOf[n] = classes[string(results)]
	}
	return a
}

// longestMatch returns the value of the narrowest network that contains addr and whose prefix length is
// at most bits.
func longestMatch[V any](networks map[netip.Prefix]V, addr netip.Addr, bits int) (none V) {
	for ; bits >= 0; bits-- {
		if v, ok := networks[netip.PrefixFrom(addr, bits).Masked()]; ok {
			return v
		}
	}
	return none
}

// clients is a set of address classes: one byte for each class, + if it is admitted and - if not. The
// empty value admits all.
type clients string

func (c clients) permit(class int) bool { return c == "" || c[class] == '+' }

func (a *addressClasses) where(permit func(class int) bool) clients {
	signs := []byte(strings.Repeat("+", len(a.examples)))
	for class := range signs {
		if !permit(class) {
			signs[class] = '-'
		}
	}
	if !slices.Contains(signs, '-') {
		return ""
	}
	return clients(signs)
}

// entries returns the access list that admits exactly c. In pen's lists the first match decides, and a
// client without a match gets the opposite of the last entry.
func (a *addressClasses) entries(c clients) (entries []string) {
	for _, n := range slices.SortedStableFunc(slices.Values(a.networks), func(a, b netip.Prefix) int {
		return b.Bits() - a.Bits()
	}) {
		permit := c.permit(a.classOf[n])
		if permit == c.permit(longestMatch(a.classOf, n.Addr(), n.Bits()-1)) {
			continue
		}
		text := n.String()
		if n.IsSingleIP() {
			text = n.Addr().String()
		}
		entries = append(entries, map[bool]string{true: "permit ", false: "deny "}[permit]+text)
	}
	if len(entries) == 0 {
		return denyAll
	}
	permits := func(entry string) bool { return strings.HasPrefix(entry, "permit") }
	if slices.ContainsFunc(entries, permits) && !permits(entries[len(entries)-1]) {
		return append(entries, "permit all")
	}
	return entries
}

var denyAll = []string{"deny all"}

// admitted returns the clients that pass rules which need no name and no path.
func (f *frontend) admitted(rules []*rule, l *listener) clients {
	return f.where(func(class int) bool {
		return decide(rules, request{frontend: f, listener: l, source: f.examples[class]}).by == nil
	})
}

// decideForAll runs the rules for q from each address class, and combines the results into one
// decision. A route leads to one service, which can only admit or refuse each class.
func (f *frontend) decideForAll(rules []*rule, q request) decision {
	var all []decision
	for _, q.source = range f.examples {
		all = append(all, decide(rules, q))
	}
	main := all[max(slices.IndexFunc(all, func(d decision) bool { return !d.isRefusal() }), 0)]
	for _, d := range all {
		switch {
		case d.outcome == main.outcome:
		case !d.isRefusal():
			for _, r := range withBackends(rules) {
				if !r.refuses && r.applied && r.testsAny(ofSource) {
					r.report(blockingIf(main.back != nil && (d.back == nil || d.back.guarded), danger), "a route cannot depend on the client's address, so clients that went elsewhere now take the common route or are refused: give them a name or a port of their own")
				}
			}
		case f.reads && (d.answer != forbidden || main.isRefusal()):
			d.by.report(missing, "clients that are refused for their address now get a different status")
		}
	}
	switch {
	case main.isRefusal() && f.reads:
		main.outcome = outcome{answer: f.refusal(main), headers: main.headers}
	case main.back == nil && !f.reads:
		if !main.isRefusal() {
			main.by.report(blocking, onlyListenerReads)
		}
		main.outcome = outcome{clients: f.where(func(int) bool { return false })}
	default:
		// Clients that the rules send elsewhere are admitted here only if the rules also serve the
		// clients that no rule names (class 0).
		main.clients = f.where(func(class int) bool {
			return all[class].outcome == main.outcome || (!all[class].isRefusal() && !all[0].isRefusal())
		})
	}
	main.guards = nil
	if !main.isRefusal() && main.answer != toHTTPS { // `path` and `auth` do not cover `redirect https`
		main.guards = f.mergeGuards(all)
	}
	main.guardKey = keyOfGuards(main.guards)
	return main
}

// restrict adds the line `KEYWORD LIST` to a service, with an access list that admits c. It adds
// nothing if c is everybody.
func (f *frontend) restrict(s *service, keyword string, c clients) {
	if c != "" {
		s.say(s.at, keyword, f.listOf(s, c))
	}
}

// listOf returns the name of an access list for s that admits c. Services with equal lists share one.
func (f *frontend) listOf(s *service, c clients) string {
	h, entries := f.h, f.entries(c)
	key := func() string { return strings.Join(entries, "\n") }
	if h.listByEntries[key()] == "" && (len(h.listNames) >= state.MaxNamedACLs-1 || len(entries) >= state.MaxACLEntries) {
		h.notes.add(danger, s.at, s.name, fmt.Sprintf("pen has %d named access lists of %d entries, and this service needs more: it refuses everybody", state.MaxNamedACLs, state.MaxACLEntries))
		entries = denyAll
	}
	name := h.listByEntries[key()]
	if name == "" {
		name = unique(h.listNames, listName(s.name))
		h.listByEntries[key()] = name
		for _, e := range entries {
			f.to.head = append(f.to.head, line{config.Pos{File: s.at.File}, strings.Fields("acl " + name + " " + e)})
		}
	}
	return name
}

// parseNetwork parses ADDRESS, ADDRESS/LENGTH or ADDRESS/MASK.
func parseNetwork(text string) (netip.Prefix, bool) {
	host, mask, _ := strings.Cut(text, "/")
	addr, err := netip.ParseAddr(host)
	if err != nil || addr.Zone() != "" {
		return netip.Prefix{}, false
	}
	bits := addr.BitLen()
	if m, err := netip.ParseAddr(mask); err == nil && m.Is4() {
		ones, size := net.IPMask(m.AsSlice()).Size()
		if size == 0 { // not a prefix mask, such as a router's wildcard mask 0.0.0.255
			return netip.Prefix{}, false
		}
		bits, mask = ones, ""
	}
	if mask != "" {
		p, err := netip.ParsePrefix(text)
		return p.Masked(), err == nil
	}
	p, err := addr.Prefix(bits)
	return p, err == nil
}

var mappedIPv4 = netip.MustParsePrefix("::ffff:0:0/96")

// matchedBy returns the networks of the clients that haproxy matches with n. haproxy also looks for
// IPv4 clients in IPv6 networks, by their mapped address, and reads the client ::1 as 0.0.0.1.
func matchedBy(n netip.Prefix) []netip.Prefix {
	switch {
	case n.Addr().Is4In6():
		return []netip.Prefix{netip.PrefixFrom(n.Addr().Unmap(), n.Bits()-mappedIPv4.Bits())}
	case n.Contains(netip.AddrFrom4([4]byte{3: 1})):
		return []netip.Prefix{n, netip.PrefixFrom(netip.IPv6Loopback(), 128)}
	case n.Overlaps(mappedIPv4):
		return []netip.Prefix{n, netip.PrefixFrom(netip.IPv4Unspecified(), 0)}
	}
	return []netip.Prefix{n}
}

// listName turns the name of a service into a valid name for its access list.
func listName(name string) string {
	name = config.PlainServiceName(name[:min(len(name), 24)])
	if state.CheckListName(name) != nil {
		name = "clients-" + name
	}
	return name
}
