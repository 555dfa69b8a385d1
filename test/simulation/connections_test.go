package simulation

import (
	"net/netip"
	"slices"
	"time"
)

// This file has the open connections of the site `clients`. Their servers never fail.

// keepTime is how long a node without the addresses keeps its connections.
const keepTime = 2 * time.Minute

type connectionKind string

const (
	idleConnection connectionKind = "an idle connection"
	busyConnection connectionKind = "a busy connection"
	udpFlow        connectionKind = "a flow"
)

// A connection is a session that has to last for as long as its node holds the addresses, or is the
// next to hold them again.
type connection struct {
	*session
	kind     connectionKind
	through  *process
	openedAt time.Time
	missed   bool // the reply to its last request
}

// mayReset reports whether the manual lets m end its connections now.
func (m *machine) mayReset() bool {
	s := m.site
	if !m.listens() || m.upgrading {
		return true
	}
	moved := s.any(func(o *machine) bool { return o != m && o.answers() })
	return !s.is("anycast") && (moved || !m.passes() || m.mayHaveGivenUp())
}

// mayHaveGivenUp allows for a lease that has ended a little before the fence has closed.
func (p *process) mayHaveGivenUp() bool { return time.Since(p.answeredAt) >= keepTime-time.Second }

func (c *connection) isExcused() bool {
	return c.through.dead || !c.through.mayResetAt.Before(c.openedAt)
}

// servingNodes returns those through which a client reaches a server now.
func (s *site) servingNodes() []*machine {
	return slices.DeleteFunc(s.entries(virtual[0]), func(m *machine) bool { return !m.isSound() })
}

// useConnections judges the connections of the nodes that serve, and opens those that they lack.
func (s *site) useConnections() {
	s.connections = slices.DeleteFunc(s.connections, func(c *connection) bool {
		if c.isExcused() {
			c.close()
		}
		return c.isExcused()
	})
	for _, m := range s.servingNodes() {
		for _, kind := range []connectionKind{idleConnection, busyConnection, udpFlow} {
			if kind == udpFlow && s.is("pair") && m.drained != no && !m.answers() {
				continue // if its successor fails, it is suspended before its fence closes, and the flow only stalls
			}
			if i := slices.IndexFunc(s.connections, func(c *connection) bool { return c.through == m.process && c.kind == kind }); i >= 0 {
				s.demand(connectionLives, s.connections[i].lives() || s.connections[i].isExcused(), "%s has lost %s", m, kind)
			} else {
				s.openConnection(m, kind)
			}
		}
	}
}

func (s *site) openConnection(m *machine, kind connectionKind) {
	c := &connection{kind: kind, through: m.process, openedAt: time.Now()}
	if kind != udpFlow {
		c.session = s.clients.openSession(m, netip.AddrPortFrom(virtual[0], stickyPort))
	} else if s.hasFlows() {
		c.session = s.openFlow(m)
	}
	if c.session != nil {
		s.connections = append(s.connections, c)
	}
}

// lives allows one missing reply, since a fault may begin while the request is under way. A flow that
// has started anew has another source port, and so another reply.
func (c *connection) lives() bool {
	into := c.peer
	if c.kind == udpFlow {
		into = c.through.udp[c.remote]
	} else if into.err != nil || c.kind == idleConnection {
		return into.err == nil
	}
	reply, missedBefore := exchange(into, c.local, c.socket), c.missed
	c.missed = !reply.IsValid()
	return reply == c.reply || c.missed && !missedBefore
}
