package proxy

import (
	"time"

	"pen/state"
)

// onSilence does for c what (*loop).onSilence does. It returns the time until the next check; 0:
// none is needed. The caller holds mu.
func (c *netConn) onSilence(quiet time.Duration) time.Duration {
	timeout := c.checkAnswerTimeout(quiet)
	silent := !c.unanswered && c.read[serverSide].Load() == 0
	if c.datagrams || !silent && c.streamEnds[clientSide] == streamOpen {
		return timeout
	}
	if left := c.frontend.backend.Silence() - quiet; left > 0 {
		return left
	}
	if silent {
		c.unanswered = true
		c.frontend.backend.AddUnanswered(c.server, 1)
	}
	if c.streamEnds[clientSide] == streamOpen {
		return timeout
	}
	if !c.idleHalfClosed {
		c.idleHalfClosed = true
		setConnKeepalive(c.raw, halfClosedKeepalive)
	}
	return c.frontend.backend.Silence()
}

// checkAnswerTimeout calls RecordResponseTimeout if the server's first byte is overdue. It returns
// the time left until then; 0: no further check is needed. The caller holds mu.
func (c *netConn) checkAnswerTimeout(quiet time.Duration) time.Duration {
	if c.waitNoted || c.read[serverSide].Load() > 0 || !c.clientSpoke() && !c.server.SpeaksFirst() {
		return 0
	}
	if left := c.frontend.backend.AnswerTimeout(c.server) - quiet; left > 0 {
		return left
	}
	c.waitNoted = true
	now := c.engine.opts.Clock.At(time.Now())
	c.frontend.backend.RecordResponseTimeout(c.server, c.client, now-state.Time(quiet.Milliseconds()), now)
	return 0
}

// clientSpoke reports whether the server has something to answer.
func (c *netConn) clientSpoke() bool { return c.read[clientSide].Load() > 0 || c.requestPending.Load() }

// onServerData records the server's first byte. last is the time of the previous activity.
func (c *netConn) onServerData(last int64) {
	if at := c.active.Load(); c.accessInfo.first.CompareAndSwap(0, at) {
		c.mu.Lock()
		c.clearOverdue()
		c.mu.Unlock()
		c.frontend.backend.RecordFirstByte(c.server, time.Duration(at-last), c.clientSpoke(), c.engine.opts.Clock.At(time.Now()))
	}
}

// clearOverdue stops counting c as unanswered by its server. The caller holds mu.
func (c *netConn) clearOverdue() {
	if c.unanswered {
		c.unanswered = false
		c.frontend.backend.AddUnanswered(c.server, -1)
	}
}
