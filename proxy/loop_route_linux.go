package proxy

import "pen/proxy/internal/http1"

// moveTo makes c, which has no server, a connection of a service. With a cause it stays where it is.
func (l *loop) moveTo(c *conn, to *frontend) Cause {
	from := c.frontend
	if to == from {
		return causeUnset
	}
	counts, why := to.admitRouted(c.client, l.now)
	if why != causeUnset {
		return why
	}
	l.uncountClient(c)
	from.connNumbers.release(int(c.number))
	from.conns.Add(-1)
	l.requestAccept(from)
	number, _ := to.connNumbers.acquire()
	c.frontend, c.number = to, int32(number)
	c.setCounted(counts)
	return causeUnset
}

// routeRequest moves c, which has no server, to the service that a request is for. It reports
// whether it did; if not, the request is answered here.
func (l *loop) routeRequest(c *conn, h *httpState, head []byte) bool {
	d := h.entry.dispatch(l.requester(c), head)
	if d.service != nil {
		why := l.moveTo(c, d.service)
		if why != causeUnset {
			l.refuseRequest(c, d.service, why)
		}
		return why == causeUnset
	}
	h.entry.countAnswer(d.cause, c.client)
	l.setCause(c, d.cause)
	if d.response != nil {
		l.sendLastAnswer(c, d.response, h.requests.Request)
	} else {
		l.awaitChallenge(c, h, d.challenge)
	}
	return false
}

// awaitChallenge has a goroutine look for the answer to a challenge: a loop waits for no disk.
func (l *loop) awaitChallenge(c *conn, h *httpState, token string) {
	c.phase, c.lastActive = phaseChallenge, l.tick
	l.wheel.add(&l.conns, c, c.deadline())
	post, entry, client := l.posterFor(c), h.entry, c.client
	l.engine.goroutines.work.Go(func() {
		response := l.engine.challenges.answer(l.engine.goroutinesCtx, entry, client, token)
		post(func(c *conn) { l.sendLastAnswer(c, response, h.requests.Request) })
	})
}

// reroute looks after a client whose next request is not for its server. When all before it is answered, the
// server is left and that request is a first one; it reports whether that is so now.
func (l *loop) reroute(c *conn, h *httpState) bool {
	d, u := &c.half[clientSide], &c.half[serverSide]
	switch {
	case h.unsure || h.ended || c.phase != phaseOpen:
		l.dropRerouted(c, h) // the answers end with the connection
		return false
	case len(h.pending) > 0 || !h.responses.BetweenResponses() || d.pending != nil || u.pending != nil,
		(d.flags|u.flags)&(readFailed|writeFailed) != 0:
		return false
	}
	in := l.buf[:copy(l.buf, h.unparsed.data())]
	l.pool.release(h.unparsed)
	h.headDone(c.frontend)
	h.unparsed, h.rerouted, h.begun, h.firstHead = nil, false, false, [2]uint32{}
	h.responses = http1.ResponseParser{Pending: h}
	held := min(d.read, uint64(len(in)))
	d.read -= held
	l.leaveServer(c)
	l.openAccessInfo(c, h.addrs.Client.Port())
	d.read = held
	l.dispatchFirstRequest(c, h, in)
	return true
}

// dropRerouted ends the client's stream before the request that is held back. It sends again what got no answer.
func (l *loop) dropRerouted(c *conn, h *httpState) {
	d := &c.half[clientSide]
	l.pool.release(h.unparsed)
	h.headDone(c.frontend)
	h.unparsed, h.rerouted = nil, false
	d.flags = d.flags&^heldBack | readEnded
}

// leaveServer closes the server's side of c between two requests.
func (l *loop) leaveServer(c *conn) {
	l.countTraffic(c)
	if a := l.accessInfos.at(c.index); a != nil {
		a.cause = Rerouted
		l.reportClosed(c, a)
	}
	l.onServerData(c)
	c.frontend.release(c.server)
	l.closeHalf(&c.half[serverSide])
	c.half[serverSide].flags = 0
	c.half[clientSide].flags &^= written | waitNoted
	c.server, c.selection, c.phase, c.queued = nil, selection{}, phaseRequest, false
}
