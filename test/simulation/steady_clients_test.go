package simulation

import (
	"net/netip"
	"slices"
	"time"
)

// This file has the steady clients of the site `clients`. Their service hands out its servers in turn,
// so only the affinity table can give a client the same one again.

const (
	stickyPort    = 81
	stickyServers = 5
	tracking      = time.Minute
	clientsMax    = 40
)

// A steadyClient keeps coming, each time with a new connection.
type steadyClient struct {
	*stack
	server     netip.AddrPort
	assigned   time.Time // when it got that server
	visited    time.Time
	knownTo    *machine  // the node of that visit; nil if it has lost its memory since
	replicated time.Time // the last visit that has had the time to reach a quorum
	contested  bool      // two nodes that served at once have each chosen a server for it, and either may win
}

// runClients never returns. The clients come less often in a long wait, to save CPU time.
func (s *site) runClients() {
	var came time.Time
	for s.mu.Lock(); ; s.sleep(time.Second) {
		if time.Since(came) < min(time.Since(s.playedAt)/10, tracking/3) {
			continue
		}
		came = time.Now()
		s.useConnections()
		s.settleStrangers()
		if time.Now().After(s.lullUntil) {
			s.visitAll()
		}
	}
}

// visitAll lets each steady client come once.
func (s *site) visitAll() {
	// In the order of their arrival, forgotten clients could get the same servers again.
	for _, c := range slices.Backward(s.steadyClients) {
		c.visit()
	}
}

// addClients returns before the last visit is replicated, so a cut in the next step leaves the holder
// with the longest log.
func addClients(s *site) {
	for range 2 {
		c := &steadyClient{stack: s.newStack(nil, netip.AddrFrom4([4]byte{192, 0, 2, byte(10 + len(s.steadyClients))}))}
		c.visit()
		s.steadyClients = append(s.steadyClients, c)
	}
}

func (c *steadyClient) visit() {
	s := c.site
	if c.knownTo != nil && c.knownTo.hasReplicated(c.visited) {
		c.replicated = c.visited
	}
	nodes := s.servingNodes()
	if len(nodes) == 0 {
		return
	}
	m := c.nodeAmong(nodes)
	p, known := m.process, c.mustBeKnownTo(m) && !c.contested
	twoServe := s.is("anycast") || time.Since(s.splitAt) < reunion
	c.contested = twoServe && !known && c.server.IsValid() && c.replicated.Before(c.visited)
	got := c.openSession(m, netip.AddrPortFrom(virtual[0], stickyPort))
	if got == nil || p.dead {
		if !known { // the node may have chosen another server
			c.forget()
		}
		m.noteFailedVisit(nodes)
		return
	}
	got.close()
	s.demand(keepsServer, !known || got.reply == c.server, "%s sends %s to %s instead of %s", m, c.addr, got.reply, c.server)
	if !known {
		s.trace("client %s gets %s from %s", c.addr, got.reply, m)
		c.forget()
		c.assigned = time.Now()
	}
	c.server, c.visited, c.knownTo = got.reply, time.Now(), m
}

// noteFailedVisit allows for the attempts of a node without its servers: they may put the server of any
// of its clients on the blacklist.
func (m *machine) noteFailedVisit(serving []*machine) {
	for _, c := range m.site.steadyClients {
		if !m.reachesServers() && c.nodeAmong(serving) == m {
			c.forget()
		}
	}
}

// nodeAmong returns the node to which the router sends the client k.
func (k *stack) nodeAmong(serving []*machine) *machine {
	return serving[int(k.addr.As4()[3])%len(serving)]
}

func (c *steadyClient) forget() { c.knownTo, c.replicated = nil, time.Time{} }

// mustBeKnownTo reports whether m has served a visit that the table still has, or could be told of one.
func (c *steadyClient) mustBeKnownTo(m *machine) bool {
	told := c.knownTo == m || c.knownTo != nil && (c.knownTo.couldTell(m) || m.hasStartedBeside(c.knownTo, c.assigned))
	return told && c.site.remembers(c.visited, c.knownTo) || c.site.remembers(c.replicated, nil)
}

// remembers reports whether a visit to m has neither expired nor been evicted. m is nil if it is unknown.
func (s *site) remembers(visit time.Time, m *machine) bool {
	const remembered = tracking - 2*time.Second // the table counts in seconds
	return time.Since(visit) < remembered && len(s.steadyClients)+s.strangersAfter(visit, m) <= clientsMax
}

// couldTell reports whether m was in touch with the holder o when that took the addresses. Without
// a disk, m can tell it only in its release.
func (m *machine) couldTell(o *machine) bool {
	heard := o.heardSince[m]
	return !m.site.is("anycast") && !heard.IsZero() && heard.Before(o.since) && (m.hasWorkingDisk() || heard.Before(m.answeredAt))
}

// hasStartedBeside reports whether the anycast node m has started after a visit to o, and both have been
// in touch and able to store it ever since. m must then have waited for that visit.
func (m *machine) hasStartedBeside(o *machine, visit time.Time) bool {
	sinceStart := func(t time.Time) bool { return !t.IsZero() && !t.After(m.started) }
	inTouch := sinceStart(m.heardSince[o]) && sinceStart(o.heardSince[m])
	stores := sinceStart(m.storingSince) && sinceStart(o.storingSince) && m.site.slowestSync < time.Second
	inOrder := o.started.Before(visit) && visit.Before(m.started)
	return m.site.is("anycast") && m.site.is("pair") && inOrder && inTouch && stores
}

// hasReplicated reports whether every later holder must know of a visit to m.
func (m *machine) hasReplicated(visit time.Time) bool {
	s := m.site
	stores := func(o *machine) bool { return wasSteady(o.storingSince, time.Now().Add(-10*s.slowestSync)) }
	copies := len(s.all(func(o *machine) bool { return m.keepsInTouch(o) && stores(o) }))
	enough := copies == len(s.all((*machine).isMember))-1 || copies > 0 && m.answers() && !s.is("anycast")
	return stores(m) && enough && time.Since(visit) > time.Second/2+4*s.slowestSync
}

// loseVisits is called when m's process ends without saving its clients.
func (m *machine) loseVisits() {
	for _, c := range m.site.steadyClients {
		if c.knownTo == m {
			c.knownTo = nil
		}
	}
	m.site.settleStrangersIf(func(o *stranger) bool { return o.node == m })
}
