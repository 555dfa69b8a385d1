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
	examples []netip.Prefix       // one network per class; the first is for clients that no rule names
	matching [][]*test            // by class: the tests of the source that hold
	borders  []classBorder        // the narrowest first
	lists    map[clients][]string // the results of entries
}

// classBorder is a network whose addresses, outside its narrower networks, are of another class than
// those around it.
type classBorder struct {
	network         netip.Prefix
	inside, outside int
}

var everybody = []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0"), netip.MustParsePrefix("::/0")}

func classifyAddresses(tests []*test) addressClasses {
	tests = slices.DeleteFunc(slices.Clone(tests), func(t *test) bool { return t.sample != ofSource })
	namedBy := map[netip.Prefix][]int{everybody[0]: nil, everybody[1]: nil} // indexes of tests
	for i, t := range tests {
		for n := range t.networks {
			namedBy[n] = append(namedBy[n], i)
		}
	}
	a := addressClasses{lists: map[clients][]string{}}
	classOf, classes := map[netip.Prefix]int{}, map[string]int{}
	var holding [][]int // by class: indexes of tests
	for _, n := range slices.SortedFunc(maps.Keys(namedBy), widestFirst) {
		outside := longestMatch(classOf, n.Addr(), n.Bits()-1)
		indexes := slices.Clone(namedBy[n])
		if n.Bits() > 0 {
			indexes = append(indexes, holding[outside]...)
		}
		slices.Sort(indexes)
		indexes = slices.Compact(indexes)
		key := fmt.Sprint(indexes)
		if _, known := classes[key]; !known {
			classes[key] = len(a.examples)
			holding = append(holding, indexes)
			a.addClass(n, tests, indexes)
		}
		classOf[n] = classes[key]
		if classOf[n] != outside {
			a.borders = append(a.borders, classBorder{n, classOf[n], outside})
		}
	}
	slices.SortStableFunc(a.borders, func(a, b classBorder) int { return b.network.Bits() - a.network.Bits() })
	return a
}

func widestFirst(a, b netip.Prefix) int { return cmp.Or(a.Bits()-b.Bits(), a.Addr().Compare(b.Addr())) }

// addClass adds the class of example, for which the tests with those indexes hold.
func (a *addressClasses) addClass(example netip.Prefix, tests []*test, indexes []int) {
	var matching []*test
	for _, i := range indexes {
		matching = append(matching, tests[i])
	}
	a.examples = append(a.examples, example)
	a.matching = append(a.matching, matching)
}

// rulesByClass returns a function that gives those of the rules that may apply to a class. A block list
// may have a rule, and so a class, for each address.
func (a *addressClasses) rulesByClass(rules []*rule) func(class int) []*rule {
	var forAll []int
	needing := map[*test][]int{} // the rules that apply only if one of their tests of the source holds
	for i, r := range rules {
		if !r.when.needsSource() {
			forAll = append(forAll, i)
			continue
		}
		for _, t := range r.when.tests {
			needing[t] = append(needing[t], i)
		}
	}
	return func(class int) (some []*rule) {
		if len(needing) == 0 {
			return rules
		}
		indexes := slices.Clone(forAll)
		for _, t := range a.matching[class] {
			indexes = append(indexes, needing[t]...)
		}
		slices.Sort(indexes)
		for _, i := range slices.Compact(indexes) {
			some = append(some, rules[i])
		}
		return some
	}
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
// The caller must not change the result.
func (a *addressClasses) entries(c clients) []string {
	if a.lists[c] == nil {
		a.lists[c] = a.newEntries(c)
	}
	return a.lists[c]
}

func (a *addressClasses) newEntries(c clients) (entries []string) {
	for _, border := range a.borders {
		n, permit := border.network, c.permit(border.inside)
		if permit == c.permit(border.outside) {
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
	rulesOf := f.rulesByClass(rules)
	return f.where(func(class int) bool {
		return decide(rulesOf(class), request{frontend: f, listener: l, source: f.examples[class]}).by == nil
	})
}

// decideForAll runs the rules for q from each address class, and combines the results into one
// decision. A route leads to one service, which can only admit or refuse each class.
func (f *frontend) decideForAll(rules []*rule, q request) decision {
	var all []decision
	rulesOf := f.rulesByClass(rules)
	for class, example := range f.examples {
		q.source = example
		all = append(all, decide(rulesOf(class), q))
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
