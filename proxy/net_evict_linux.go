package proxy

import (
	"sync"
	"time"
)

// netEvictor is what evictConns knows of connections that goroutines serve.
type netEvictor struct {
	engine *netEngine

	mu              sync.Mutex // guards the rest; taken before that of a connection
	halfClosedQueue evictionQueue[*netConn]
	liveness        livenessCheck[*netConn]
}

// add notes a connection that may give way. It is asked about often, and so noted once.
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
	return (c.open || c.multiplexed) && !c.closed
}

// idleFor is for how long nothing has moved on c.
func (c *netConn) idleFor() time.Duration { return time.Since(origin) - time.Duration(c.active.Load()) }

// halfClosedConns is as that of a loop.
func (e *netEvictor) halfClosedConns(f *frontend) (all []evictionTarget) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, c := range e.halfClosedQueue.evictable(func(c *netConn) entryState {
		switch {
		case !c.isOpen():
			return entryClosed
		case f != nil && c.frontend != f, c.idleFor() < c.frontend.silence:
			return entryBusy
		}
		return entryEvictable
	}) {
		all = append(all, evictionTarget{c.idleFor(), c.evict})
	}
	return all
}

// evictUnresponsive is as that of a loop. Of many connections it asks some, which are others
// each time.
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
		if (f == nil || c.frontend == f) && c.isOpen() && c.client.IsValid() && !c.idler && !c.pooled && !c.datagrams &&
			c.idleFor() >= c.frontend.silence && e.liveness.shouldProbe(c, c.idleFor(), now) {
			e.liveness.probe(c, now)
		}
	}
}

// stopEviction is as that of the engine.
func (e *netEvictor) stopEviction() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.liveness.stop()
}

// someConns returns up to most connections.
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

// withRawFD is for the liveness check.
func withRawFD(c *netConn, f func(fd int)) bool {
	raw := rawOf(c.raw)
	return raw != nil && raw.Control(func(fd uintptr) { f(int(fd)) }) == nil
}
