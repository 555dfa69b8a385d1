package config

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"pen/state"
)

// Announce is how the network learns which node has an address. At most one field is set; the zero
// value means ARP and neighbour discovery.
type Announce struct {
	Table   int    // the kernel's routing table that gets a host route
	Program string // the program that announces the addresses, for example to a cloud provider
}

// ByARP reports whether the addresses are announced by ARP and neighbour discovery.
func (a Announce) ByARP() bool { return a == Announce{} }

// Method returns arp, route or exec.
func (a Announce) Method() string {
	method, _, _ := strings.Cut(a.String(), " ")
	return method
}

// String returns the arguments of `announce`.
func (a Announce) String() string {
	switch {
	case a.Table != 0:
		return "route " + strconv.Itoa(a.Table)
	case a.Program != "":
		return "exec " + a.Program
	}
	return "arp"
}

const announceForms = "arp, route TABLE or exec FILE"

// localTable is the routing table in which the kernel lists the machine's own addresses.
const localTable = 255

var announceKeyword = asClusterKeyword(Keyword{
	Name: "announce",
	Args: []Arg{{Name: "arp|route TABLE|exec FILE", Type: TypeWords, public: true}},
	Help: "how the network learns which node has the addresses",
	set: func(s *Statement, l *Local) {
		if len(s.Args) > 0 {
			l.Announce, _ = parseAnnounce(s)
		}
	},
	reply: func(_ *Statement, _ *state.View, l *Local) string { return line(l.Announce.String()) },
	check: func(s *Statement) *Error {
		if len(s.Args) == 0 {
			return nil
		}
		_, err := parseAnnounce(s)
		return err
	},
})

// parseAnnounce reads the arguments of s, which has at least one.
func parseAnnounce(s *Statement) (Announce, *Error) {
	words := s.ArgTexts(0)
	fail := func(i int, want, what string, args ...any) (Announce, *Error) {
		return Announce{}, &Error{Pos: s.ArgPos(i), What: fmt.Sprintf(what, args...), Want: want}
	}
	length, want := 2, ""
	switch words[0] {
	case "arp":
		length = 1
	case "route":
		want = fmt.Sprintf("the number of a routing table, from 1 to %d but not %d", math.MaxInt32, localTable)
	case "exec":
		want = "the absolute path of a program"
	default:
		return fail(0, announceForms, "%q for announce", words[0])
	}
	switch {
	case len(words) < length:
		return fail(0, want, "announce %s without a value", words[0])
	case len(words) > length:
		return fail(length, "the end of the line", "unexpected argument %q for announce %s", words[length], words[0])
	case words[0] == "route":
		table, ok := strictInt(words[1])
		if !ok || table < 1 || table == localTable {
			return fail(1, want, "%q for announce route", words[1])
		}
		return Announce{Table: table}, nil
	case words[0] == "exec":
		if !strings.HasPrefix(words[1], "/") {
			return fail(1, want, "announce exec: %q is not absolute", words[1])
		}
		return Announce{Program: words[1]}, nil
	}
	return Announce{}, nil
}

var anycastKeyword = asClusterKeyword(Keyword{
	Name: "anycast", Repeatable: true,
	Args: []Arg{text("ADDR")},
	Help: "address that every ready node serves and announces; each line adds one",
	set: func(s *Statement, l *Local) {
		setIfGiven(s, func(v Value) {
			if a, err := parseAnycast(v.Text); err == nil {
				l.Anycast = append(slices.Clip(l.Anycast), a)
			}
		})
	},
	reply: func(_ *Statement, _ *state.View, l *Local) (all string) {
		for _, a := range l.Anycast {
			all += line(a.String())
		}
		return all
	},
	check: func(s *Statement) *Error {
		if len(s.Args) == 0 {
			return nil
		}
		if _, err := parseAnycast(s.Args[0].Text); err != nil {
			return &Error{Pos: s.ArgPos(0), What: "anycast: " + err.Error()}
		}
		return nil
	},
})

// parseAnycast reads an address, which may be written as a /32 or /128.
func parseAnycast(text string) (netip.Addr, error) {
	if !strings.Contains(text, "/") {
		a, _ := netip.ParseAddr(text) // parsePrefix reports the error
		text = fmt.Sprintf("%s/%d", text, a.BitLen())
	}
	p, err := parsePrefix(text)
	switch {
	case err != nil:
		return netip.Addr{}, err
	case !p.IsSingleIP():
		return netip.Addr{}, fmt.Errorf("%s has no subnet; write it as %s", p, p.Addr())
	case p.Addr().IsLinkLocalUnicast():
		return netip.Addr{}, fmt.Errorf("%s is link-local, and no router forwards to it", p.Addr())
	}
	return p.Addr(), nil
}

// Virtual returns the addresses of `vip` or `anycast`. A listener that names only a port listens on
// these.
func (m Membership) Virtual() []netip.Addr {
	all := slices.Clone(m.Anycast)
	for _, v := range m.VIPs {
		all = append(all, v.Prefix.Addr())
	}
	return all
}

// IsVirtual reports whether an address is among those of Virtual.
func (m Membership) IsVirtual(ip netip.Addr) bool { return slices.Contains(m.Virtual(), ip) }

// BoundAddrs returns the addresses that a listener binds. A bare port stands for every virtual
// address.
func (m Membership) BoundAddrs(l state.Listen) []state.Listen {
	virtual := m.Virtual()
	if !l.Bare() || len(virtual) == 0 {
		return []state.Listen{l}
	}
	var all []state.Listen
	for _, ip := range virtual {
		all = append(all, state.Listen{Text: l.Text, Addr: netip.AddrPortFrom(ip, l.Addr.Port())})
	}
	return all
}

// HasHolder reports whether one node at a time serves: with `vip`, or with an address that only the
// program of `announce exec` knows.
func (m Membership) HasHolder() bool { return len(m.VIPs) > 0 || m.Announce.Program != "" }

// RoutesUntracked reports whether there is `announce route`, but no tracked program that could ask the
// routing daemon about its session.
func (l *Local) RoutesUntracked() bool {
	return l.Announce.Table != 0 &&
		!slices.ContainsFunc(l.Tracking.Tracks, func(t Track) bool { return t.Link == "" && t.Address == "" })
}
