package proxy

import "pen/proxy/internal/backend"

// moveTo moves c, which has no server, to another service. If it returns a cause, c was refused and
// has not moved.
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
	from.releaseConnSlot()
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

// awaitChallenge looks up the response to an ACME challenge on a goroutine, because a loop must not
// block on the disk.
func (l *loop) awaitChallenge(c *conn, h *httpState, token string) {
	c.phase, c.lastActive = phaseChallenge, l.tick
	l.wheel.add(&l.conns, c, c.deadline())
	post, entry, client := l.posterFor(c), h.entry, c.client
	l.engine.goroutines.work.Go(func() {
		response := l.engine.challenges.answer(l.engine.goroutinesCtx, entry, client, token)
		post(func(c *conn) { l.sendLastAnswer(c, response, h.requests.Request) })
	})
}

// reroute handles a client whose next request is for another service or server. Once all earlier
// requests are answered, it closes the server connection and treats that request as a first one. It
// reports whether it did.
func (l *loop) reroute(c *conn, h *httpState) bool {
	d, u := &c.half[clientSide], &c.half[serverSide]
	switch {
	case h.unsure || h.ended || c.phase != phaseOpen:
		l.dropRerouted(c, h) // the responses end only with the connection
		return false
	case len(h.pending) > 0 || !h.responses.BetweenResponses() || d.pending != nil || u.pending != nil,
		(d.flags|u.flags)&(readFailed|writeFailed) != 0:
		return false
	}
	in := l.buf[:copy(l.buf, h.unparsed.data())]
	l.pool.release(h.unparsed)
	h.restart(c.frontend)
	held := min(d.read, uint64(len(in)))
	d.read -= held
	l.leaveServer(c)
	l.openAccessInfo(c, h.addrs.Client.Port())
	d.read = held
	l.dispatchFirstRequest(c, h, in)
	return true
}

// dropRerouted discards the held-back request and treats the client's stream as ended. The client
// will resend the unanswered request.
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
	c.frontend.backend.Release(c.server)
	l.closeHalf(&c.half[serverSide])
	c.half[serverSide].flags = 0
	c.half[clientSide].flags &^= written | waitNoted
	c.server, c.selection, c.phase, c.queued = nil, backend.Selection{}, phaseRequest, false
}
