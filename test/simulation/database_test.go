package simulation

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/internal/base/notice"
)

// This file has the site `database`: a primary with two replicas behind `single_primary`, and a pool of
// connections through each node. It is judged where the data arrives.

const databasePort = 83

var databaseNetwork = netip.MustParsePrefix("10.1.7.0/24")

type databaseSite struct {
	databases [3]database
	primary   int // the true one
	pool      []*pooled
}

type database struct {
	away        bool      // its machine passes no packets
	stale       bool      // it was replaced, and still passes the check of a primary
	maintenance knowledge // `state maint`
	emptyAt     time.Time // when a command last reported, without a warning, that it has no connections

	// A stale one must stay out once a node has seen its successor serve while it was away.
	outedBy *process
	outed   bool // every node can know that

	rivalled bool // it was the true one beside a stale one that no node knew of, and may need `admit`
}

// A pooled connection writes whenever its packets would reach its node, so no other node resets it.
type pooled struct {
	*socket
	openedAt time.Time
	server   *database // nil: none has got its data yet
	missed   string    // what happened to its server while its node was without a lease
}

func databaseAddr(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 1, 7, byte(n + 1)}) }

// databaseAt returns nil for any other address.
func (s *site) databaseAt(a netip.Addr) *database {
	if !databaseNetwork.Contains(a) {
		return nil
	}
	return &s.databases[a.As4()[3]-1]
}

// serveDatabase answers a check, or judges the writes in a packet.
func (s *site) serveDatabase(at netip.AddrPort, request string) string {
	d := s.databaseAt(at.Addr())
	switch isCheck := strings.Contains(request, "HTTP/"); {
	case isCheck && (d.stale || d == &s.databases[s.primary]):
		return "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n"
	case isCheck:
		return "HTTP/1.1 503 Replica\r\nContent-Length: 0\r\n\r\n"
	}
	const lastBytes = 300 * time.Millisecond // of `close`
	for _, c := range s.pool {
		if slices.Contains(strings.Fields(request), c.local.String()) {
			c.server = d
			s.demand(staysEmpty, c.openedAt.After(d.emptyAt) || time.Since(d.emptyAt) <= lastBytes,
				"%s delivers to %s, which was reported to have no connections", c.peer.machine, at)
			if s.isSplit() && len(s.servingNodes()) > 1 { // neither holder knows of the other
				c.missed = ""
			}
			s.demand(catchesUp, c.missed == "", "%s returns with a connection to %s, which was %s meanwhile", c.peer.machine, at, c.missed)
		}
	}
	return at.String()
}

// usePool writes to each connection, and opens one to the primary through each node that lacks it.
func (s *site) usePool() {
	s.pool = slices.DeleteFunc(s.pool, func(c *pooled) bool {
		ended := c.err != nil || c.peer.err != nil
		if c.inbox = nil; ended {
			c.close()
		}
		return ended
	})
	for _, m := range s.servingNodes() {
		suffices := func(c *pooled) bool { // one that has gone astray is replaced, but not at once
			return c.peer.machine == m && (c.server == &s.databases[s.primary] || time.Since(c.openedAt) < 2*time.Second)
		}
		if !slices.ContainsFunc(s.pool, suffices) {
			if c := s.clients.dialThrough(m, netip.AddrPortFrom(virtual[0], databasePort)); c != nil {
				s.pool = append(s.pool, &pooled{socket: c, openedAt: time.Now()})
			}
		}
	}
	for _, c := range s.pool {
		if s.carrier(c.peer.machine, c.flow()) {
			c.peer.deliver(packet{from: c.local, data: []byte(c.local.String() + "\n")})
		}
	}
}

// primaryThrough returns the database that a new client gets through a node, or nil.
func (s *site) primaryThrough(m *machine) *database {
	c := s.clients.openSession(m, netip.AddrPortFrom(virtual[0], databasePort))
	if c == nil {
		return nil
	}
	c.close()
	return s.databaseAt(c.reply.Addr())
}

func (d *database) isOutFor(m *machine) bool { return d.stale && (d.outed || d.outedBy == m.process) }

// wrongPrimary demands that new clients get the true primary, or nobody. Beside a stale one of which the
// node cannot know, either may be the right one. If the true one is locked out after that, the operator
// admits it, and it is judged again.
func (s *site) wrongPrimary() string {
	for _, m := range s.servingNodes() {
		if !s.is("database") || slices.ContainsFunc(s.databases[:], func(d database) bool { return d.stale && !d.isOutFor(m) && !d.away }) {
			s.databases[s.primary].rivalled = true
			continue
		}
		got, want := s.primaryThrough(m), &s.databases[s.primary]
		if got != want && (got != nil || !want.away && want.maintenance == no) {
			if got == nil && want.rivalled {
				m.tellDatabase(s.primary, "admit")
			}
			return fmt.Sprintf("%s sends clients of the primary %s to %s", m, databaseAddr(s.primary), s.nameOf(got))
		}
	}
	return ""
}

func (s *site) nameOf(d *database) string {
	for n := range s.databases {
		if d == &s.databases[n] {
			return databaseAddr(n).String()
		}
	}
	return "nobody"
}

// noteSuccessor records at rest what the nodes have seen of a failover.
func (s *site) noteSuccessor() {
	for n := range s.databases {
		d := &s.databases[n]
		for _, m := range s.servingNodes() {
			if d.stale && d.away && s.primaryThrough(m) == &s.databases[s.primary] {
				d.outedBy = m.process
				m.giveUp(d, "replaced")
			}
		}
		if p := d.outedBy; p != nil && !p.dead && (s.isWhole() || p.answers() && p.machine.hasQuorum() && !s.is("anycast")) {
			d.outed = true
		}
	}
}

// giveUp notes that the holder m has given up a database. A former holder must not return with
// connections to it.
func (m *machine) giveUp(d *database, how string) {
	for _, c := range m.site.pool {
		if c.server == d && !c.peer.machine.holds() && m.answers() && !m.site.is("anycast") {
			c.missed = how
		}
	}
}

// promote makes the next replica the primary. One that is away keeps its role, and any other steps down.
func promote(s *site) {
	for i := 1; i < len(s.databases); i++ {
		n := (s.primary + i) % len(s.databases)
		if old, d := &s.databases[s.primary], s.databases[n]; !d.away && !d.stale {
			old.stale, old.rivalled, s.primary = old.away, false, n
			return
		}
	}
}

func returnDatabases(s *site) {
	for n := range s.databases {
		s.databases[n].away = false
	}
}

// demote makes a replica of each former primary that is back.
func demote(s *site) {
	for n := range s.databases {
		if d := &s.databases[n]; !d.away {
			d.stale, d.outedBy, d.outed = false, nil, false
		}
	}
}

// tellDatabase gives a command about a database, and forces it if the refusal recommends that. It
// reports whether the reply was one line without a warning, as penctl reads it.
func (m *machine) tellDatabase(n int, words string) (reply string, done knowledge, plain bool) {
	line := strings.TrimSpace("service database server " + strconv.Itoa(n) + " " + words)
	reply, ok := m.do(line)
	if strings.Contains(reply, "cluster force") {
		reply, ok = m.do("cluster force " + line)
	}
	warned := slices.ContainsFunc(m.notices, func(n notice.Notice) bool { return n.Kind == notice.KindWarning })
	_, note, _ := strings.Cut(reply, "\n")
	complete := note == "" || !strings.Contains(note, "\n") && strings.HasSuffix(note, ", which holds the address")
	complete = complete && !m.site.isSplit() // then neither holder knows of the other
	return reply, effect(reply, ok), ok && complete && !warned
}

func closePrimary(m *machine) {
	n, began := m.site.primary, time.Now()
	d := &m.site.databases[n]
	_, done, plain := m.tellDatabase(n, "close")
	if done == yes {
		m.giveUp(d, "closed")
	}
	if plain {
		d.emptyAt = began
	}
}

var noConnections = regexp.MustCompile(`^\d+ addr .* conn 0\b`)

// takeOutPrimary is `state maint wait 1`, whose waiting is the work of penctl.
func takeOutPrimary(m *machine) {
	n := m.site.primary
	d := &m.site.databases[n]
	_, done, _ := m.tellDatabase(n, "state maint")
	if d.maintenance = max(d.maintenance, done); done != yes {
		return
	}
	m.giveUp(d, "taken out")
	for _, c := range m.site.pool {
		if c.server == d && c.peer.machine == m && m.answers() { // only the holder's clients finish
			c.close()
		}
	}
	m.site.sleep(time.Second)
	began := time.Now()
	if reply, _, plain := m.tellDatabase(n, ""); plain && noConnections.MatchString(reply) {
		d.emptyAt = began
	}
}

func readyDatabases(m *machine) {
	for n := range m.site.databases {
		if d := &m.site.databases[n]; d.maintenance != no {
			if _, done, _ := m.tellDatabase(n, "state ready"); done == yes {
				d.maintenance = no
			}
		}
	}
}
