package proxy

import (
	"context"
	"slices"

	"pen/internal/base/wait"
)

// moveToEntry moves c, which has no server, to the service that has its listener. It reports whether it
// could; if not, c is closed.
func (l *loop) moveToEntry(c *conn) bool {
	a := l.conns.arrival(c)
	why := l.moveTo(c, a.entry(), true)
	if why != causeUnset {
		l.flushAndClose(c, why)
	} else if a.stale {
		l.engine.termsChanged.Send() // wakes sweepKept, whose sweep may have passed c already
	}
	return why == causeUnset
}

// sweepKept applies changes of settings to kept HTTP connections that send no request, until ctx ends.
// It sleeps while all connections are up to date.
func (e *engine) sweepKept(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.termsChanged:
		}
		for behind := true; behind; {
			behind = slices.Contains(awaitLoops(e, func(l *loop) (behind bool) {
				l.conns.all(func(c *conn) { behind = l.catchUp(c) || behind })
				return behind
			}), true)
			if !wait.Sleep(ctx, leaveSweepEvery) {
				return
			}
		}
	}
}

// catchUp asks an HTTP client to reconnect if it was accepted under settings that have changed, and
// takes an idle client away from the server of a removed service. It reports whether c may need
// another call.
func (l *loop) catchUp(c *conn) bool {
	if c.phase == phaseMultiplexed {
		return l.catchUpSession(l.sessions[c.index])
	}
	if c.half[clientSide].flags&(speaksHTTP|isStream|isIdler) != speaksHTTP {
		return false
	}
	h, a := l.http.at(c.index), l.conns.arrival(c)
	a.entry()
	switch {
	case a.stale:
		l.askToReconnect(c)
	case c.server == nil || !c.frontend.removed.Load():
		return false
	case c.keepsIdleServer(h) && h.Tracked():
		l.releaseServer(c, h, Rerouted)
	}
	return true
}

// catchUpSession sends a GOAWAY to an HTTP/2 client that must reconnect. A client that is still there
// after reconnectIdle gets no more streams. It reports whether s may need another call.
func (l *loop) catchUpSession(s *loopSession) bool {
	if !s.mustReconnect() {
		return false
	}
	l.askToReconnect(s.conn)
	switch {
	case !s.protocol.Begun():
	case s.lastStreamAt == 0:
		s.lastStreamAt = l.tick + ticks(reconnectIdle)
	case l.tick >= s.lastStreamAt:
		s.protocol.StopAccepting()
		return false
	}
	return true
}

// mustReconnect reports whether the client was accepted under settings that have changed, or its
// connection slot is at a service that has lost the listener. In the latter case its requests already
// go to the listener's new service.
func (c *http2Client) mustReconnect() bool {
	return c.from.arrival.entry() != c.entry || c.from.arrival.stale
}

// entryOf returns the service that has, or had, the listener of c's client. c may be a stream.
func (l *loop) entryOf(c *conn) *frontend {
	if c.half[clientSide].is(speaksHTTP) {
		return l.http.at(c.index).entry
	}
	return l.conns.arrival(c).entry()
}
