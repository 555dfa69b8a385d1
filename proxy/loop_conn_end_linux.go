package proxy

import "log/slog"

// flushAndClose ends a connection that its peers have not ended. Nothing more is read from
// them; each gets what is in hand for it.
func (l *loop) flushAndClose(c *conn, why Cause) {
	l.setCause(c, why)
	between := c.half[clientSide].is(speaksHTTP) && l.isBetweenRequests(c)
	switch c.phase {
	case phaseOpen:
	case phaseRequest:
		if between {
			l.sendCloseNotify(c)
			l.close(c)
		} else {
			l.abort(c)
		}
		return
	case phaseDummyPage, phaseLastAnswer:
		l.close(c) // pen is the server, and has nothing more to say
		return
	default:
		l.abort(c)
		return
	}
	for side := range c.half {
		if h := &c.half[side]; !h.is(readEnded) {
			h.flags |= readEnded
			if !between {
				h.flags |= readFailed
			}
		}
	}
	l.closeWhenFlushed(c)
}

// abort closes a connection at once. Who has not seen the end of the other side's
// stream gets a reset.
func (l *loop) abort(c *conn) {
	for side := range c.half {
		if h := &c.half[side]; h.fd >= 0 && c.phase != phaseFlow && c.half[1-side].streamEnd() != streamFinished {
			resetOnClose(h.fd)
		}
	}
	l.close(c)
}

// closeWhenFlushed ends a connection of which a stream was cut off, when what had come of it has
// been delivered: a reset would overtake that.
func (l *loop) closeWhenFlushed(c *conn) {
	if c.phase != phaseClosing {
		c.phase, c.lastActive = phaseClosing, l.tick
	}
	waits := c.half[serverSide].streamEnd() == streamFinished && !l.sendCloseNotify(c)
	for side := range c.half {
		from, to := &c.half[side], &c.half[1-side]
		if to.is(writeFailed) {
			if from.pending != nil {
				l.dropPending(from)
			}
			continue
		}
		waits = waits || from.pending != nil || from.flags&(readable|readEnded) == readable || unackedBytes(to.fd) != 0
	}
	if !waits && l.answeredEarly(c) {
		l.lingerAfterAnswer(c)
		return
	}
	if !waits || !l.hasProgress(c) && l.tick >= c.deadline() {
		l.abort(c)
		return
	}
	l.wheel.add(&l.conns, c, l.tick+1)
}

// hasProgress reports whether the peers of c have taken something since the last look that
// was in their sockets' buffers. That counts as use of the connection.
func (l *loop) hasProgress(c *conn) bool {
	left := uint32(unackedBytes(c.half[clientSide].fd) + unackedBytes(c.half[serverSide].fd))
	last := &c.half[clientSide].pendingAtCount
	if *last == left {
		return false
	}
	*last, c.lastActive = left, l.tick
	return true
}

// setCause notes why a connection is about to be closed, if that does not show in it.
func (l *loop) setCause(c *conn, why Cause) {
	if a := l.accessInfos.at(c.index); a != nil {
		a.cause = why
	}
}

// closeWithCause closes a connection for a cause that does not show in it.
func (l *loop) closeWithCause(c *conn, why Cause) {
	l.setCause(c, why)
	l.close(c)
}

// close ends a connection whatever state it is in and frees all that it has. The
// place at the server comes first: a client that sees the end and comes back at
// once must not find it taken by itself.
func (l *loop) close(c *conn) {
	f := c.frontend
	l.countTraffic(c)
	if a := l.accessInfos.at(c.index); a != nil {
		l.reportClosed(c, a)
	}
	switch {
	case c.phase == phaseProxyHeader:
		f.awaitingHeader.Add(-1)
	case c.phase == phaseClientHello:
		l.forgetClientHello(c)
	case c.phase == phaseQueued:
		l.leaveQueue(c)
	case c.server == nil:
	case c.phase >= phaseOpen:
		l.onServerData(c)
		f.release(c.server)
	default:
		f.cancelAttempt(c.server)
	}
	if c.phase == phaseFlow {
		l.releaseBuffer(c)
	}
	l.uncountClient(c)
	if c.half[clientSide].is(speaksTLS) {
		delete(l.secure, c.index)
	}
	if c.half[clientSide].is(speaksHTTP) {
		l.closeHTTP(c)
	}
	for side := range c.half {
		h := &c.half[side]
		if h.pending != nil {
			l.dropPending(h)
		}
		if h.fd >= 0 {
			l.closeHalf(h)
		}
	}
	l.wheel.remove(&l.conns, c)
	files := int64(FilesPerConn)
	if c.phase == phaseFlow {
		l.flows.remove(c.index)
		files = filesPerFlow
		l.engine.flowCount.Add(-1)
	}
	l.engine.debugConn("closed", f, int(c.number), c.client, slog.Attr{})
	f.connNumbers.release(int(c.number))
	l.conns.recycle(c)
	f.conns.Add(-1)
	l.engine.releaseFiles(files)
	l.engine.connClosed()
	l.requestAccept(f)
}

// closeHalf closes the descriptor of a half.
func (l *loop) closeHalf(h *half) {
	closeFD(h.fd)
	h.fd = -1
	h.gen++
}

func (c *loopConn) endByOperator() { c.loop.flushAndClose(c.conn, ClosedByOperator) }
