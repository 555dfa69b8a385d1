package proxy

// timeResponse starts or stops the timer of response_timeout, after a turn of c. The timer runs while
// pen waits for the server alone: the request is complete, or the server takes no more of it.
func (l *loop) timeResponse(c *conn, h *httpState) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	timeout := h.ResponseTimeout()
	if timeout == 0 || (h.InRequest() && clientHalf.pending == nil) || serverHalf.pending != nil {
		h.responseDue = 0
		return
	}
	forwarded := uint32(clientHalf.read) - uint32(clientHalf.pending.size()+h.unparsed.size())
	if h.responseDue == 0 || forwarded != h.forwarded {
		h.responseDue = l.tick + ticks(timeout)
		h.forwarded = forwarded
		l.wheel.add(&l.conns, c, l.deadline(c))
	}
}

// onResponseTimer answers a request whose response is late, and reports whether it did.
func (l *loop) onResponseTimer(c *conn) bool {
	h := l.http.at(c.index)
	if h.responseDue == 0 || h.responseDue > l.tick {
		return false
	}
	h.responseDue = 0
	// An unacknowledged request may still turn out to be a failed connect, see onAckTimer.
	if h.ackDue != 0 && !h.ackOverdue && l.isUnacknowledged(c, h) {
		h.responseDue = l.tick + 1
		return false
	}
	l.answerForServer(c, h, ownResponse{gatewayTimeout, c.frontend, ResponseTimeout, nil})
	return true
}
