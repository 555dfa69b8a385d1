package proxy

import "pen/proxy/internal/http1"

// relayHTTP is relay for a connection whose requests are read.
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

// startTunnel lets bytes pass from now on: both sides speak another protocol.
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
	if h.mustWait() && (src.is(peerEnded) || src.is(speaksTLS) && src.is(readable)) { // TLS may end before its socket
		l.checkClientLeft(c, h)
	}
	return false
}

// checkClientLeft looks whether a client that has to wait for an answer has left: the server is to know.
func (l *loop) checkClientLeft(c *conn, h *httpState) {
	d := &c.half[clientSide]
	if socketError(d.fd) != 0 { // which would be behind what is not read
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

// moveBody moves what there is of a body that has size bytes left, and at least what the loop's
// buffer holds. It returns how much that was.
func (l *loop) moveBody(c *conn, src, dst *half, size int64) int {
	if src.is(useSplice) && l.dump == DumpOff {
		return l.splice(c, src, dst, int(min(size, pipeSize)))
	}
	return l.copy(c, src, dst, l.buf)
}

// readRequests reads once from the client, behind what is there of a head. Empty: nothing has come.
// It lies in the loop's buffer.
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

// parseRequests looks at what the client has sent, and returns what goes on to the server, which
// is good until the next call. It keeps what is no whole head yet, or may not go on yet.
func (l *loop) parseRequests(c *conn, h *httpState, in []byte) []byte {
	d := &c.half[clientSide]
	d.flags &^= heldBack
	out := l.requests[:0]
	for ev := http1.HeadRead; ev != http1.NeedsMore && ev != http1.BodyFollows; {
		begin, n := len(out), 0
		out, n, ev, h.fault = h.requests.Next(out, in)
		if ev == http1.HeadRead && h.begun && h.entry.dispatch(l.requester(c), out[begin:]).service != c.frontend {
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
			// Only the first goes before there is a server: the next may be for another one.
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
		l.requests = nil // it was for a large head
	}
	return out
}

// onHead notes a request that goes on to the server with this head.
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
