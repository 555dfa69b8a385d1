package proxy

import (
	"slices"
	"time"
)

// waitingClients returns how many clients wait at the listeners of f.
func (e *engine) waitingClients(f *frontend) (n int) {
	// The loops close listeners, so there none is closed meanwhile.
	for _, some := range callLoops(e, func(l *loop) (n int) {
		if l.index > 0 {
			return 0
		}
		for _, ln := range f.listenersInUse() {
			if !ln.udp {
				n += acceptQueueLen(int(ln.fd))
			}
		}
		return n
	}) {
		n += some
	}
	return n
}

// evictionTarget is a connection that gives way to another one.
type evictionTarget struct {
	idleFor time.Duration // for how long nothing has moved
	evict   func()
}

// evictConns ends up to n connections of f that are of no use any more. Where descriptors lack
// and not places, those of any service will do.
func (e *engine) evictConns(f *frontend, n int) {
	if f.conns.Load() < int64(f.settings.Load().ConnMax) {
		f = nil
	}
	var all []evictionTarget
	for _, some := range callLoops(e, func(l *loop) []evictionTarget { return l.halfClosedConns(f) }) {
		all = append(all, some...)
	}
	all = append(all, e.netEvictor.halfClosedConns(f)...)
	slices.SortFunc(all, func(a, b evictionTarget) int { return int(b.idleFor - a.idleFor) })
	for _, c := range all[:min(n, len(all))] {
		c.evict()
	}
	if n -= len(all); n <= 0 {
		return
	}
	for _, l := range e.runningLoops() {
		l.post(func(l *loop) { l.evictUnresponsive(f, n) })
	}
	e.netEvictor.evictUnresponsive(f, n)
}

// stopEviction ends what evictConns has begun: nobody waits any more.
func (e *engine) stopEviction() {
	for _, l := range e.runningLoops() {
		l.post(func(l *loop) { l.liveness.stop() })
	}
	e.netEvictor.stopEviction()
}

// halfClosedConns returns those whose client has ended its stream, and on which nothing has
// moved since for long.
func (l *loop) halfClosedConns(f *frontend) (all []evictionTarget) {
	for _, t := range l.halfClosedQueue.evictable(func(t connRef) entryState {
		c := l.conns.at(t.index)
		switch {
		case !l.isStillOpen(t):
			return entryClosed
		case f != nil && c.frontend != f, c.lastActive+ticks(c.frontend.silence) > l.tick:
			return entryBusy
		}
		return entryEvictable
	}) {
		c := l.conns.at(t.index)
		active := c.lastActive
		all = append(all, evictionTarget{time.Duration(l.tick-active) * tickLength, func() {
			l.post(func(l *loop) {
				if l.isStillOpen(t) && c.lastActive == active {
					l.evict(c)
				}
			})
		}})
	}
	return all
}

// evictUnresponsive ends up to n connections whose client does not answer, and asks others.
func (l *loop) evictUnresponsive(f *frontend, n int) {
	gone := l.liveness.unresponsiveConns(n, func(t connRef) bool { return f == nil || l.conns.at(t.index).frontend == f }, l.now)
	for _, t := range gone {
		l.evict(l.conns.at(t.index))
	}
	for range maxEvictionScan {
		if len(gone) == n || l.liveness.isFull() {
			return
		}
		c := l.conns.at(l.evictionCursor)
		if c == nil {
			l.evictionCursor = 0
			l.liveness.forgetOld(l.now)
			return
		}
		l.evictionCursor++
		if c.phase != phaseOpen || f != nil && c.frontend != f || !c.client.IsValid() || c.lastActive+ticks(c.frontend.silence) > l.tick {
			continue
		}
		if t := (connRef{c.index, c.half[clientSide].gen}); l.liveness.shouldProbe(t, time.Duration(l.tick-c.lastActive)*tickLength, l.now) {
			l.liveness.probe(t, l.now)
		}
	}
}

// withClientFD is for the liveness check.
func (l *loop) withClientFD(t connRef, f func(fd int)) bool {
	there := l.isStillOpen(t)
	if there {
		f(int(l.conns.at(t.index).half[clientSide].fd))
	}
	return there
}

// evict ends a connection for another one. Both sides are told that it was cut off.
func (l *loop) evict(c *conn) {
	c.frontend.evicted.Add(1)
	for _, h := range c.half {
		resetOnClose(h.fd)
	}
	l.closeWithCause(c, Evicted)
}
