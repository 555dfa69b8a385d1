package proxy

import (
	"sync"
	"time"

	"pen/proxy/internal/rawconn"
)

// netEvictor is the state that evictConns keeps for connections of the goroutine engine.
type netEvictor struct {
	engine *netEngine

	mu              sync.Mutex // guards the rest; taken before netConn.mu
	halfClosedQueue evictionQueue[*netConn]
	liveness        livenessCheck[*netConn]
}

// add queues c as a candidate for eviction. It is called repeatedly, but queues c only once.
func (e *netEvictor) add(c *netConn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !c.inEvictionQueue {
		c.inEvictionQueue = true
		e.halfClosedQueue.add(c, (*netConn).isOpen)
	}
}

// isOpen reports whether a connection is open.
func (c *netConn) isOpen() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return (c.open || c.session != nil) && !c.closed
}

// idleFor returns how long c has been idle.
func (c *netConn) idleFor() time.Duration { return time.Since(origin) - time.Duration(c.active.Load()) }

// halfClosedConns is (*loop).halfClosedConns for the goroutine engine.
func (e *netEvictor) halfClosedConns(f *frontend) (all []evictionTarget) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.halfClosedQueue.evictable(func(c *netConn) entryState {
		switch {
		case !c.isOpen():
			return entryClosed
		case f != nil && c.frontend != f, c.idleFor() < c.frontend.backend.Silence():
			return entryBusy
		}
		return entryEvictable
	}) {
		all = append(all, evictionTarget{c.idleFor(), c.evict})
	}
	return all
}

// evictUnresponsive is (*loop).evictUnresponsive for the goroutine engine. If there are many
// connections, each call probes a different sample.
func (e *netEvictor) evictUnresponsive(f *frontend, n int) {
	now := time.Now()
	e.mu.Lock()
	defer e.mu.Unlock()
	gone := e.liveness.unresponsiveConns(n, func(c *netConn) bool { return f == nil || c.frontend == f }, now)
	for _, c := range gone {
		c.evict()
	}
	if len(gone) == n || e.liveness.isFull() {
		return
	}
	e.liveness.forgetOld(now)
	for _, c := range e.engine.someConns(maxEvictionScan - len(e.liveness.probing)) {
		// Until it is open, a PROXY header may change its client.
		if (f == nil || c.frontend == f) && c.isOpen() && c.client.IsValid() && !c.idler && !c.isStream && !c.datagrams &&
			c.idleFor() >= c.frontend.backend.Silence() && e.liveness.shouldProbe(c, c.idleFor(), now) {
			e.liveness.probe(c, now)
		}
	}
}

// stopEviction stops the keepalive probes.
func (e *netEvictor) stopEviction() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness.stop()
}

// someConns returns up to limit arbitrary connections.
func (e *netEngine) someConns(limit int) (all []*netConn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for c := range e.conns {
		if len(all) == limit {
			break
		}
		all = append(all, c)
	}
	return all
}

// withRawFD calls f with the client's descriptor, for livenessCheck. It reports whether the socket
// is still open.
func withRawFD(c *netConn, f func(fd int)) bool {
	raw := rawconn.Of(c.raw)
	return raw != nil && raw.Control(func(fd uintptr) { f(int(fd)) }) == nil
}
