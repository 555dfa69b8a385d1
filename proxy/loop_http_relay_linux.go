package proxy

import "pen/proxy/internal/http1"

// relayHTTP is relay for a connection that is parsed as HTTP.
func (l *loop) relayHTTP(c *conn) {
	if c.phase == phaseLastAnswer {
		l.continueLastAnswer(c)
		return
	}
	h := l.http.at(c.index)
	d, u := &c.half[clientSide], &c.half[serverSide]
	more := l.pumpRequests(c, h)
	waits := h.mustWait()
	more = l.pumpResponses(c, h) || more
	if u.is(readEnded) && !h.ended {
		h.ended, h.unsure = true, h.unsure || !h.responses.BetweenResponses()
	}
	if h.switched && h.fault == http1.FaultNone && d.pending == nil {
		l.startTunnel(c, h)
		l.relay(c)
		return
	}
	if waits && !h.mustWait() || d.flags&(writeFailed|readable) == writeFailed|readable {
		more = l.pumpRequests(c, h) || more
	}
	if h.fault != http1.FaultNone && c.phase == phaseOpen {
		if more {
			l.queueTurn(c)
		}
		l.rejectRequest(c, h)
		return
	}
	if h.rerouted && l.reroute(c, h) {
		return
	}
	l.timeHead(c, h)
	l.endTurn(c, more)
}

// startTunnel stops parsing HTTP after a protocol switch. From now on data is relayed as is.
func (l *loop) startTunnel(c *conn, h *httpState) {
	d := &c.half[clientSide]
	d.pending, h.unparsed = h.unparsed, nil
	l.closeHTTP(c)
}

// pumpRequests is pump for the client's side.
func (l *loop) pumpRequests(c *conn, h *httpState) (more bool) {
	src, dst := &c.half[clientSide], &c.half[serverSide]
	if src.pending != nil && !l.flush(c, src, dst) {
		return false
	}
	for left := turnBudget; dst.flags&(writable|writeFailed) == writable && !h.mustWait(); {
		if left <= 0 {
			return true
		}
		var in []byte
		switch size := h.requests.BodyLeft(); {
		case src.is(heldBack):
			in = l.buf[:copy(l.buf, h.unparsed.data())]
			l.pool.release(h.unparsed)
			h.unparsed = nil
		case src.flags&(readable|readEnded) != readable:
			return false
		case size >= bufferSize:
			n := l.moveBody(c, src, dst, size)
			h.requests.BodyPassed(int64(n))
			left -= n
			continue
		default:
			in = l.readRequests(c, h)
		}
		left -= len(in)
		if out := l.parseRequests(c, h, in); len(out) > 0 {
			l.deliver(c, src, dst, out)
		}
	}
	if h.mustWait() && (src.is(peerEnded) || src.is(speaksTLS) && src.is(readable)) { // close_notify may precede the FIN
		l.checkClientLeft(c, h)
	}
	return false
}

// checkClientLeft checks whether a client whose requests are held back has closed, so that the
// server can be told.
func (l *loop) checkClientLeft(c *conn, h *httpState) {
	d := &c.half[clientSide]
	if socketError(d.fd) != 0 { // a read would return it only after the unread data
		d.flags |= readEnded | readFailed | writeFailed
	}
	for h.unparsed == nil && d.flags&(readable|readEnded) == readable {
		if in := l.readRequests(c, h); len(in) > 0 {
			h.unparsed = l.pool.store(in)
			d.flags |= heldBack
		}
	}
}

// pumpResponses is pump for the server's side.
func (l *loop) pumpResponses(c *conn, h *httpState) (more bool) {
	src, dst := &c.half[serverSide], &c.half[clientSide]
	if src.pending != nil && !l.flush(c, src, dst) {
		return false
	}
	for left := turnBudget; src.flags&(readable|readEnded) == readable && dst.flags&(writable|writeFailed) == writable && !h.switched; {
		if left <= 0 {
			return true
		}
		n := 0
		if size := h.responses.BodyLeft(); size >= bufferSize {
			n = l.moveBody(c, src, dst, size)
			h.responses.BodyPassed(int64(n))
		} else {
			n = l.copy(c, src, dst, l.buf)
			h.responses.Parse(l.buf[:n])
		}
		left -= n
	}
	return false
}

// moveBody relays one read or splice of a body with size bytes left, where size is at least
// bufferSize. It returns the number of bytes moved.
func (l *loop) moveBody(c *conn, src, dst *half, size int64) int {
	if src.is(useSplice) && l.dump == DumpOff {
		return l.splice(c, src, dst, int(min(size, pipeSize)))
	}
	return l.copy(c, src, dst, l.buf)
}

// readRequests reads once from the client, and returns any buffered partial head followed by the
// new data, in l.buf. The result is empty if nothing was read.
func (l *loop) readRequests(c *conn, h *httpState) []byte {
	d, held := &c.half[clientSide], 0
	if h.unparsed != nil {
		held = copy(l.buf, h.unparsed.data())
	}
	n, err := l.recv(c, d, l.buf[held:])
	if n <= 0 {
		d.noteReadResult(n, err)
		return nil
	}
	if h.unparsed != nil {
		l.pool.release(h.unparsed)
		h.unparsed = nil
	}
	if l.dump != DumpOff {
		l.dumpData(c, clientSide, l.buf[held:held+n])
	}
	d.read += uint64(n)
	d.flags |= spoke
	c.lastActive = l.tick
	if held+n < len(l.buf) {
		d.shortRead()
	}
	return l.buf[:held+n]
}

// parseRequests parses client input and returns the bytes to forward, which are valid until the
// next call. It buffers a partial head, and requests that may not be forwarded yet.
func (l *loop) parseRequests(c *conn, h *httpState, in []byte) []byte {
	d := &c.half[clientSide]
	d.flags &^= heldBack
	out := l.requests[:0]
	for ev := http1.HeadRead; ev != http1.NeedsMore && ev != http1.BodyFollows; {
		begin, n := len(out), 0
		out, n, ev, h.fault = h.requests.Next(out, in)
		if ev == http1.HeadRead && h.begun && (h.entry.dispatch(l.requester(c), out[begin:]).service != c.frontend || l.mustLeave(c, h)) {
			h.requests.UnreadHead()
			out, h.rerouted, d.flags = out[:begin], true, d.flags|heldBack
			break
		}
		if in = in[n:]; h.fault != http1.FaultNone {
			in = nil
			break
		}
		switch ev {
		case http1.HeadRead:
			l.onHead(c, h, out[begin:])
		case http1.RequestEnd:
			h.incomplete, h.maySwitch = false, h.requests.Request.MaySwitch() && len(h.pending) > 0
			// Until there is a server only the first request is parsed: the next may be for another
			// service.
			if h.mustWait() || len(out) >= bufferSize || c.server == nil {
				if len(in) > 0 {
					d.flags |= heldBack
				}
				ev = http1.NeedsMore
			}
		}
	}
	if len(in) > 0 {
		h.unparsed = l.pool.store(in)
	}
	if l.requests = out; cap(out) > 2*bufferSize {
		l.requests = nil // do not keep a buffer grown for a large head
	}
	return out
}

// onHead records a request that is forwarded with this head.
func (l *loop) onHead(c *conn, h *httpState, head []byte) {
	h.headDone(c.frontend)
	if !h.begun {
		h.firstHead[1] = uint32(len(head))
	}
	h.begun, h.incomplete = true, true
	if !h.unsure {
		h.pending = append(h.pending, h.requests.Request)
	}
	if l.onRequest != nil && c.server != nil {
		l.reportRequest(c, head)
	}
}
