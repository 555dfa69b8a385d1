package proxy

// mustLeave reports whether the next request of c needs another server. That is possible only while
// the ends of the responses can be found.
func (l *loop) mustLeave(c *conn, h *httpState) bool {
	return c.server != nil && !h.unsure && !h.ended && c.frontend.backend.MustLeave(c.server, c.client, l.stateTime)
}

func (c *loopConn) leaveIfIdle() bool {
	l, d, u := c.loop, &c.half[clientSide], &c.half[serverSide]
	if !d.is(speaksHTTP) || c.server == nil || !c.frontend.backend.IsLeaving(c.server, l.stateTime) {
		return false
	}
	h := l.http.at(c.index)
	idle := c.phase == phaseOpen && l.isBetweenRequests(c.conn) && h.responses.BetweenResponses() && !h.switched &&
		d.pending == nil && u.pending == nil && (d.flags|u.flags)&(readEnded|readFailed|writeFailed) == 0
	if idle && l.mustLeave(c.conn, h) {
		h.restart(c.frontend)
		l.leaveServer(c.conn)
		l.wheel.add(&l.conns, c.conn, l.deadline(c.conn))
		l.readFirstRequest(c.conn) // its event may have come already
	}
	return true
}

// resumeRequests starts the head timeout and the access record of a connection that was idle
// without a server, and has sent something.
func (l *loop) resumeRequests(c *conn, h *httpState) {
	h.headBegan = l.sinceOrigin()
	l.wheel.add(&l.conns, c, l.deadline(c))
	l.openAccessInfo(c, h.addrs.Client.Port())
}
