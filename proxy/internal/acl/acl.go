// Package acl decides which clients may use a service or one of its servers, by access lists whose
// entries name addresses and countries.
package acl

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/gaissmai/bart"

	"pen/state"
)

// Lists are the access lists of a view, compiled so that a lookup does not scan their entries. They are
// immutable, except for their hit counters and the GeoIP database behind them.
type Lists struct {
	Bans *Bans

	numbered [state.ACLs]*list
	named    map[string]*list
	geoip    *Countries // nil: no country is known
}

// Compile compiles the lists of view. It reuses the lists of l that are unchanged and extends those
// that were only appended to. l may be nil.
func (l *Lists) Compile(view *state.View, g *Countries) *Lists {
	next := &Lists{named: make(map[string]*list, len(view.Named)), geoip: g}
	if l == nil {
		l = &Lists{}
	}
	next.Bans = l.Bans.Compile(view.Bans(0))
	for i := range view.ACL {
		next.numbered[i] = l.numbered[i].compile(view.ACL[i].Entries)
	}
	for i := range view.Named {
		name := view.Named[i].Name
		next.named[name] = l.named[name].compile(view.Named[i].Entries)
	}
	return next
}

// Only returns a copy of l that has just the wanted lists. In the copy, the other lists deny every
// address.
func (l *Lists) Only(wanted []state.List) *Lists {
	few := *l
	few.named = maps.Clone(l.named)
	maps.DeleteFunc(few.named, func(name string, _ *list) bool {
		return !slices.ContainsFunc(wanted, func(w state.List) bool { return w.Name == name })
	})
	denying := &list{tree: new(bart.Table[rule])}
	for i := range few.numbered {
		if !slices.Contains(wanted, state.Numbered(i)) {
			few.numbered[i] = denying
		}
	}
	return &few
}

// SameEntries reports whether l was compiled from old without a change, except for bans. old may be nil.
func (l *Lists) SameEntries(old *Lists) bool {
	return old != nil && l.numbered == old.numbered && maps.Equal(l.named, old.named)
}

// Permits reports whether a client is permitted by the access list that the parameter which names.
// For an unmapped address it decides like (*state.View).Permits, but without a linear scan.
func (l *Lists) Permits(which state.List, client netip.Addr) bool {
	n := which.Number
	switch {
	case !client.IsValid():
		return true
	case which.Name != "":
		named := l.named[which.Name]
		return named != nil && named.permits(client, l.geoip)
	case n == state.ACLs:
		return true
	case n < 0 || n > state.ACLs:
		return false
	}
	return l.numbered[n].permits(client, l.geoip)
}

// DeniesUnlisted reports whether a list denies the IPv4 or the IPv6 clients that it does not name: by its
// default, or by an entry for all addresses.
func (l *Lists) DeniesUnlisted(which state.List) bool {
	at := l.list(which)
	if at == nil {
		return !l.Permits(which, state.Nobody)
	}
	denies := func(zero netip.Addr) bool {
		if all, found := at.tree.Get(netip.PrefixFrom(zero, 0)); found {
			return !all.permit
		}
		return !at.defaultPermit
	}
	return denies(netip.IPv4Unspecified()) || denies(netip.IPv6Unspecified())
}

// HasPermitEntry reports whether the first entry of the list that matches addr is a permit entry. The
// list's default does not count.
func (l *Lists) HasPermitEntry(which state.List, addr netip.Addr) bool {
	at := l.list(which)
	if at == nil || !addr.IsValid() {
		return false
	}
	order, permit := at.decide(addr, l.geoip)
	return permit && order >= 0
}

// Admit is like Permits, but also counts a hit for the deciding entry, or for the list's default. It
// counts nothing for an empty list or a client without an address. It is for real traffic; a caller
// that only asks about an address uses Permits.
func (l *Lists) Admit(which state.List, client netip.Addr) bool {
	at := l.list(which)
	if at == nil || len(at.entries) == 0 || !client.IsValid() {
		return l.Permits(which, client)
	}
	order, permit := at.decide(client, l.geoip)
	at.hits.add(order)
	return permit
}

// Hits returns how many hits Admit has counted for each entry of a list, and for its default. entries
// is nil for an empty list. Appending entries keeps the counts; any other change resets them.
func (l *Lists) Hits(which state.List) (entries []uint64, others uint64) {
	if at := l.list(which); at != nil && len(at.entries) > 0 {
		return at.hits.read(len(at.entries))
	}
	return nil, 0
}

// list returns the named or numbered access list, or nil if there is none.
func (l *Lists) list(which state.List) *list {
	switch {
	case which.Name != "":
		return l.named[which.Name]
	case which.Number < 0 || which.Number >= state.ACLs:
		return nil
	}
	return l.numbered[which.Number]
}

// IsEmpty reports whether a numbered list has no entry.
func (l *Lists) IsEmpty(number int) bool { return len(l.numbered[number].entries) == 0 }

// list is one access list.
//
// The first match decides, not the longest. A prefix that an earlier one covers completely can
// never decide and is left out of the tree. Among the remaining prefixes that contain an address,
// the longest is then always the earliest. Entries that are not prefixes have their own tables, and
// the earliest match of all tables wins.
type list struct {
	entries       []state.ACLEntry // the entries that the list was compiled from
	tree          *bart.Table[rule]
	maskTables    []maskTable      // entries with non-contiguous masks
	countries     map[Country]rule // entries about countries
	firstCountry  int32            // position of the first country entry in the list
	defaultPermit bool             // the verdict when no entry matches
	hits          *hits            // hit counters, shared with the access list's earlier, shorter versions
}

// rule is an entry's verdict and its position in the list.
type rule struct {
	order  int32
	permit bool
}

// before reports whether r precedes other in the list. The parameter there says whether other is set;
// if it is not, the result is true.
func (r rule) before(other rule, there bool) bool { return !there || r.order < other.order }

// maskTable holds the entries that share one non-contiguous mask, by address. The tables are in
// order of first appearance and are scanned linearly: real lists have one or two such masks.
type maskTable struct {
	mask  netip.Addr
	first int32
	rules map[netip.Addr]rule
}

func (l *list) compile(entries []state.ACLEntry) *list {
	next := &list{
		tree:          new(bart.Table[rule]),
		defaultPermit: (&state.ACL{Entries: entries}).PermitsByDefault(),
		hits:          new(hits),
	}
	from := 0
	if l != nil && startsWith(entries, l.entries) {
		if len(l.entries) == len(entries) {
			return l
		}
		from = len(l.entries)
		next.hits = l.hits
		next.tree, next.countries, next.firstCountry = l.tree, maps.Clone(l.countries), l.firstCountry
		for _, m := range l.maskTables {
			m.rules = maps.Clone(m.rules)
			next.maskTables = append(next.maskTables, m)
		}
	}
	next.entries = entries
	for i, e := range entries[from:] {
		// When a list is extended, the older list may still be reading the tree, so add must not modify
		// the tree in place.
		next.add(e, rule{int32(from + i), e.Permit}, from > 0)
	}
	return next
}

// startsWith reports whether entries begins with head. Neither is ever modified in place, so a
// shared backing array implies equal contents.
func startsWith(entries, head []state.ACLEntry) bool {
	n := len(head)
	return n == 0 || (n <= len(entries) && (&entries[0] == &head[0] || slices.Equal(entries[:n], head)))
}

func (l *list) add(e state.ACLEntry, r rule, shared bool) {
	if !e.Addr.IsValid() {
		l.addCountry(parseCountry(e.Country), r)
		return
	}
	ones, ok := e.PrefixLen()
	if !ok {
		l.maskTable(e.Mask, r.order).add(e.Addr, r)
		return
	}
	prefix := netip.PrefixFrom(e.Addr, ones).Masked()
	if _, covered := l.tree.LookupPrefix(prefix); covered {
		return
	}
	if shared {
		l.tree = l.tree.InsertPersist(prefix, r)
	} else {
		l.tree.Insert(prefix, r)
	}
}

func (l *list) addCountry(at Country, r rule) {
	if l.countries == nil {
		l.countries = map[Country]rule{}
		l.firstCountry = r.order
	}
	if _, there := l.countries[at]; !there {
		l.countries[at] = r
	}
}

// maskTable returns the table for a mask, and creates it if there is none.
func (l *list) maskTable(mask netip.Addr, order int32) *maskTable {
	i := slices.IndexFunc(l.maskTables, func(m maskTable) bool { return m.mask == mask })
	if i < 0 {
		i = len(l.maskTables)
		l.maskTables = append(l.maskTables, maskTable{mask, order, map[netip.Addr]rule{}})
	}
	return &l.maskTables[i]
}

func (m *maskTable) add(addr netip.Addr, r rule) {
	if _, there := m.rules[addr]; !there {
		m.rules[addr] = r
	}
}

// permits reports whether the list lets the client in.
func (l *list) permits(client netip.Addr, g *Countries) bool {
	if len(l.entries) == 0 { // fast path for each request of a service without access lists
		return l.defaultPermit
	}
	_, permit := l.decide(client, g)
	return permit
}

// decide returns the position of the deciding entry, or -1 if none matches, and the list's verdict.
func (l *list) decide(client netip.Addr, g *Countries) (order int32, permit bool) {
	best, found := l.tree.Lookup(client)
	for i := range l.maskTables {
		m := &l.maskTables[i]
		if found && best.order < m.first {
			break
		}
		if r, ok := m.rules[state.Masked(client, m.mask)]; ok && r.before(best, found) {
			best, found = r, true
		}
	}
	if len(l.countries) > 0 && (!found || l.firstCountry < best.order) {
		if r, ok := l.countries[g.Country(client)]; ok && r.before(best, found) {
			best, found = r, true
		}
	}
	if found {
		return best.order, best.permit
	}
	return -1, l.defaultPermit
}
