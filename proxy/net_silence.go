package proxy

import (
	"time"

	"pen/state"
)

// onSilence does for c what (*loop).onSilence does. It returns when to look again; 0: there is no
// need. The caller holds mu.
func (c *netConn) onSilence(quiet time.Duration) time.Duration {
	timeout := c.checkAnswerTimeout(quiet)
	silent := !c.unanswered && c.read[serverSide].Load() == 0
	if c.datagrams || !silent && c.streamEnds[clientSide] == streamOpen {
		return timeout
	}
	if left := c.frontend.silence - quiet; left > 0 {
		return left
	}
	if silent {
		c.unanswered = true
		c.frontend.addUnanswered(c.server, 1)
	}
	if c.streamEnds[clientSide] == streamOpen {
		return timeout
	}
	if !c.idleHalfClosed {
		c.idleHalfClosed = true
		setConnKeepalive(c.raw, halfClosedKeepalive)
	}
	return c.frontend.silence
}

// checkAnswerTimeout notes that the client has waited for the server's first byte for too long, if so. It returns
// how long that takes yet; 0: there is no need to look again. The caller holds mu.
func (c *netConn) checkAnswerTimeout(quiet time.Duration) time.Duration {
	if c.waitNoted || c.read[serverSide].Load() > 0 || !c.clientSpoke() && !c.server.speaksFirst.Load() {
		return 0
	}
	if left := c.server.answerTimeout(c.frontend.silence) - quiet; left > 0 {
		return left
	}
	c.waitNoted = true
	now := c.engine.opts.Clock.At(time.Now())
	c.frontend.noteWait(c.server, c.client, now-state.Time(quiet.Milliseconds()), now)
	return 0
}

// clientSpoke reports whether the server has something to answer.
func (c *netConn) clientSpoke() bool { return c.read[clientSide].Load() > 0 || c.asked.Load() }

// onServerData notes that the server has sent something, after nothing had moved since last.
func (c *netConn) onServerData(last int64) {
	if at := c.active.Load(); c.accessInfo.first.CompareAndSwap(0, at) {
		c.mu.Lock()
		c.clearOverdue()
		c.mu.Unlock()
		c.frontend.noteAnswer(c.server, time.Duration(at-last), c.clientSpoke(), c.engine.opts.Clock.At(time.Now()))
	}
}

// clearOverdue ends the silence of the server. The caller holds mu.
func (c *netConn) clearOverdue() {
	if c.unanswered {
		c.unanswered = false
		c.frontend.addUnanswered(c.server, -1)
	}
}
