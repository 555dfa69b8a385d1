package proxy

import (
	"time"

	"pen/state"
)

// silenceDeadline is when to look whether nothing has moved on c for too long, though the
// server has yet to answer or the client's stream has ended; 0: never. The wheel is lazy,
// so that costs nothing as long as something moves, and one look for each connection.
func (c *conn) silenceDeadline() tick {
	d := &c.half[clientSide]
	switch {
	case c.phase == phaseOpen && (d.flags&(written|responseOverdue) == 0 || d.flags&(peerEnded|readEnded) != 0 && !d.is(idleHalfClosed)):
		return c.lastActive + ticks(c.frontend.silence)
	case c.awaitsAnswer():
		return c.lastActive + ticks(c.server.answerTimeout(c.frontend.silence))
	}
	return 0
}

// awaitsAnswer reports whether the client waits for the server's first byte, and nobody has noted yet that
// it waits in vain.
func (c *conn) awaitsAnswer() bool {
	d := &c.half[clientSide]
	return (c.phase == phaseOpen || c.phase == phaseFlow) && d.flags&(written|waitNoted) == 0 && (d.is(spoke) || c.server.speaksFirst.Load())
}

// onSilence notes that nothing has moved on c for too long. A client whose stream has
// ended may be gone altogether: its kernel is asked. Whether it has closed or waits for
// its answer, the first reply does not tell; so it gives way to others when all places are taken,
// and to nobody before.
func (l *loop) onSilence(c *conn) {
	d := &c.half[clientSide]
	if c.awaitsAnswer() && c.lastActive+ticks(c.server.answerTimeout(c.frontend.silence)) <= l.tick {
		d.flags |= waitNoted
		c.frontend.noteWait(c.server, c.client, l.stateTime-state.Time(l.quietFor(c).Milliseconds()), l.stateTime)
	}
	if c.phase != phaseOpen {
		return
	}
	if d.flags&(written|responseOverdue) == 0 {
		d.flags |= responseOverdue
		c.frontend.addUnanswered(c.server, 1)
	}
	if d.flags&(peerEnded|readEnded) != 0 && !d.is(idleHalfClosed) {
		d.flags |= idleHalfClosed
		setFDKeepalive(int(d.fd), halfClosedKeepalive)
		l.halfClosedQueue.add(connRef{c.index, d.gen}, l.isStillOpen)
	}
}

// quietFor is for how long nothing has moved on c.
func (l *loop) quietFor(c *conn) time.Duration {
	return time.Duration(l.tick-c.lastActive) * tickLength
}

// onFirstByte notes that the server answers c.
func (l *loop) onFirstByte(c *conn) {
	l.noteFirstByte(c)
	l.onServerData(c)
	c.frontend.noteAnswer(c.server, l.quietFor(c), c.half[clientSide].is(spoke), l.stateTime)
}

// onServerData notes that the server has sent something, or that it no longer matters.
func (l *loop) onServerData(c *conn) {
	if d := &c.half[clientSide]; d.is(responseOverdue) {
		d.flags &^= responseOverdue
		c.frontend.addUnanswered(c.server, -1)
	}
}

// isStillOpen reports whether a connection is still there, and its client still gone or
// waiting.
func (l *loop) isStillOpen(t connRef) bool {
	c := l.conns.at(t.index)
	return c.phase == phaseOpen && c.half[clientSide].gen == t.gen
}
