package state

import (
	"math"
	"net/netip"
)

// snapshotHead is the first block of a snapshot.
type snapshotHead struct {
	index    uint64
	time     int64
	next     uint32
	seed     []byte
	services []serviceHead
	drained  []string
	requests []outcome
	level    Level
	tickets  []TicketKey
	changes  []Change
}

type serviceHead struct {
	name string
	id   uint32
}

func newSnapshotHead(v *View) snapshotHead {
	h := snapshotHead{
		index:    v.Index,
		time:     int64(v.Time),
		next:     v.nextServiceID,
		seed:     v.Seed,
		drained:  v.drained,
		requests: v.requests,
		level:    v.level,
		changes:  v.changes,
		tickets:  v.tickets,
	}
	for _, s := range v.Services {
		h.services = append(h.services, serviceHead{s.Name, s.ID})
	}
	return h
}

func (h *snapshotHead) code(c *coder) {
	c.uint64(&h.index, math.MaxUint64)
	c.int64(&h.time)
	c.uint32(&h.next)
	c.bytes(&h.seed, MaxCommand)
	n := uint64(len(h.services))
	c.uint64(&n, MaxServices)
	for i := uint64(0); i < n && c.err == nil; i++ {
		if c.reading {
			h.services = append(h.services, serviceHead{})
		}
		s := &h.services[i]
		c.text(&s.name)
		c.uint32(&s.id)
	}
	h.codeCluster(c)
}

// codeCluster writes or reads the drained nodes, the remembered requests and the rest of the head. If
// there is nothing of these, the head ends before them.
func (h *snapshotHead) codeCluster(c *coder) {
	drained, requests := uint64(len(h.drained)), uint64(len(h.requests))
	if c.err != nil ||
		(c.reading && len(c.buf) == 0) ||
		(!c.reading && drained+requests == 0 && !h.level.hasLevelInHead()) {
		return
	}
	c.uint64(&drained, MaxNodes)
	for i := uint64(0); i < drained && c.err == nil; i++ {
		if c.reading {
			h.drained = append(h.drained, "")
		}
		c.text(&h.drained[i])
	}
	c.uint64(&requests, MaxRequests)
	for i := uint64(0); i < requests && c.err == nil; i++ {
		if c.reading {
			h.requests = append(h.requests, outcome{})
		}
		h.requests[i].code(c)
	}
	h.codeLevel(c)
}

// codeLevel writes or reads the level, the audit log and the ticket keys, if the head has them.
func (h *snapshotHead) codeLevel(c *coder) {
	if c.err != nil || (c.reading && len(c.buf) == 0) || (!c.reading && !h.level.hasLevelInHead()) {
		return
	}
	level := uint32(h.level)
	c.uint32(&level)
	h.level = Level(level)
	if c.err == nil && h.level > NewestLevel {
		c.err = errLevelTooNew(h.level)
	}
	if !h.level.hasLevelInHead() {
		c.fail("level %d is not written", h.level)
	}
	n := uint64(len(h.changes))
	c.uint64(&n, MaxChanges)
	for i := uint64(0); i < n && c.err == nil; i++ {
		if c.reading {
			h.changes = append(h.changes, Change{})
		}
		h.changes[i].code(c)
	}
	h.codeTickets(c)
}

// codeTickets writes or reads the TLS session ticket keys. If there are none, the head ends before
// them.
func (h *snapshotHead) codeTickets(c *coder) {
	n := uint64(len(h.tickets))
	if c.err != nil || (c.reading && len(c.buf) == 0) || (!c.reading && n == 0) {
		return
	}
	c.uint64(&n, MaxTickets)
	for i := uint64(0); i < n && c.err == nil; i++ {
		if c.reading {
			h.tickets = append(h.tickets, TicketKey{})
		}
		k := &h.tickets[i]
		c.int64((*int64)(&k.Since))
		c.key(&k.Key)
		if i > 0 && k.Since >= h.tickets[i-1].Since {
			c.fail("keys of session tickets out of order")
		}
	}
	if n == 0 {
		c.fail("no keys of session tickets are not written")
	}
}

// snapshotClient is one client in a snapshot.
type snapshotClient struct {
	slot   uint32
	client netip.Addr
	server int
	used   uint32
}

// code writes or reads one client. The client's time is stored as the difference from *last, the
// previous client's time. Afterwards *last is this client's time.
func (s *snapshotClient) code(c *coder, last *uint32) {
	c.uint32(&s.slot)
	c.addr(&s.client)
	c.int(&s.server)
	d := int64(s.used) - int64(*last)
	c.int64(&d)
	used := int64(*last) + d
	if d > math.MaxUint32 || d < -math.MaxUint32 || used < 0 || used > math.MaxUint32 {
		c.fail("time of a client out of range")
		return
	}
	s.used = uint32(used)
	*last = s.used
}
