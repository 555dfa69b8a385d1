package proxy

import (
	"log/slog"

	"pen/proxy/internal/sock"
)

// flushAndClose closes a connection on pen's initiative. How depends on its phase: a relayed
// connection stops reading from both peers, and first delivers the data that is already buffered.
func (l *loop) flushAndClose(c *conn, why Cause) {
	if why == ShutDown && c.half[clientSide].is(isStream) {
		return // an HTTP/2 stream may go on until the process ends, see endSession
	}
	l.setCause(c, why)
	phases[c.phase].end(l, c, why)
}

// abandonFlush aborts a connection that pen must end while it is already flushing its buffers. The
// server's socket is reset if it has unacknowledged data, because after a clean close the kernel would
// go on sending.
func (l *loop) abandonFlush(c *conn) {
	if fd := c.half[serverSide].fd; fd >= 0 && sock.Unacked(fd) > 0 {
		sock.ResetOnClose(fd)
	}
	l.abort(c)
}

// endRelay ends an open connection on pen's initiative: it stops reading, and closes once the buffered
// data is delivered. An HTTP/2 stream or a connection without a client is aborted at once.
func (l *loop) endRelay(c *conn) {
	if c.half[clientSide].is(isStream | isIdler) {
		l.abort(c)
		return
	}
	between := c.half[clientSide].is(speaksHTTP) && l.isBetweenRequests(c)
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

// abort closes a connection at once. A peer that has not received the other side's complete stream
// gets a reset.
func (l *loop) abort(c *conn) {
	for side := range c.half {
		switch h := &c.half[side]; {
		case h.fd < 0 || c.phase == phaseFlow:
		case c.half[1-side].streamEnd() == streamFinished:
			h.sendCloseNotify()
		default:
			sock.ResetOnClose(h.fd)
		}
	}
	l.close(c)
}

// closeWhenFlushed closes a connection that has failed, or that pen ends, once the buffered data has
// been delivered and acknowledged: an earlier reset would discard that data. It does not wait for an
// HTTP/2 stream or a connection without a client, nor once delivery has stalled.
func (l *loop) closeWhenFlushed(c *conn) {
	if c.half[clientSide].is(isStream | isIdler) {
		l.abort(c)
		return
	}
	if c.phase != phaseClosing {
		c.phase = phaseClosing
		c.lastActive = l.tick
		if c.half[clientSide].is(isCandidate) {
			l.dropCandidate(c)
		}
	}
	waits := false
	for side := range c.half {
		from, to := &c.half[side], &c.half[1-side]
		if to.is(writeFailed) {
			if from.pending != nil {
				l.dropPending(from)
			}
			continue
		}
		notified := from.streamEnd() != streamFinished || to.sendCloseNotify()
		waits = waits ||
			!notified ||
			from.pending != nil ||
			from.flags&(readable|readEnded) == readable ||
			!sock.Delivered(to.fd)
	}
	if !waits && l.answeredEarly(c) {
		l.lingerAfterAnswer(c)
		return
	}
	if !waits || (!l.hasProgress(c) && l.tick >= l.deadline(c)) {
		l.abort(c)
		return
	}
	l.wheel.add(&l.conns, c, l.tick+1)
}

// hasProgress reports whether the number of unacknowledged bytes in c's sockets has changed since the
// last call. A change counts as activity, and updates c.lastActive.
func (l *loop) hasProgress(c *conn) bool {
	left := uint32(sock.Unacked(c.half[clientSide].fd) + sock.Unacked(c.half[serverSide].fd))
	last := &c.half[clientSide].pendingAtCount
	if *last == left {
		return false
	}
	*last, c.lastActive = left, l.tick
	return true
}

// forgetUnacked is called for a write to one of c's sockets. That refills what a slow reader has taken,
// so hasProgress could find the same number again, and take a steady reader for a stopped one. Only
// whether there was a backlog is kept, since its end is progress too.
func (c *conn) forgetUnacked() {
	last := &c.half[clientSide].pendingAtCount
	*last = min(*last, 1)
}

// setCause records why c is about to be closed, where its state does not show it.
func (l *loop) setCause(c *conn, why Cause) {
	if a := l.accessInfos.at(c.index); a != nil {
		a.cause = why
	}
}

// closeWithCause closes c and records the cause for the access log.
func (l *loop) closeWithCause(c *conn, why Cause) {
	l.setCause(c, why)
	l.close(c)
}

// closeForResources closes c because descriptors or memory have run out.
func (l *loop) closeForResources(c *conn) {
	if !c.half[clientSide].is(isIdler) {
		c.frontend.noResources.Add(1)
	}
	l.closeWithCause(c, NoResources)
}

// close closes a connection in any phase and frees all its resources. The server's connection count
// is released before the sockets are closed: a client that reconnects at once must not find the
// server full because of its own old connection.
func (l *loop) close(c *conn) {
	f, stream := c.frontend, c.half[clientSide].is(isStream)
	if c.half[clientSide].is(speaksHTTP) {
		l.endTraces(c)
	}
	switch {
	case c.half[clientSide].is(isCandidate):
		l.dropCandidate(c)
	case c.isQuery():
		l.closeQuery(c)
	case c.half[clientSide].is(isIdler):
		l.closeIdler(c)
	}
	rules := &phases[c.phase]
	rules.settle(l, c)
	l.countTraffic(c)
	if a := l.accessInfos.at(c.index); a != nil {
		l.reportClosed(c, a)
	}
	rules.release(l, c)
	l.uncountClient(c)
	if c.half[clientSide].is(speaksHTTP) {
		l.closeServerHalf(c)
		if stream {
			l.closeStream(c)
		}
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
		l.engine.countFlows(f, -1)
	}
	hadSockets := c.phase != phasePromoted
	if !hadSockets {
		files = 0
	}
	l.engine.debugConn("closed", f, int(c.number), c.client, slog.Attr{})
	if !stream {
		f.connNumbers.release(int(c.number))
		f.releaseConnSlot()
		l.engine.releaseFiles(files)
	}
	l.conns.recycle(c)
	if hadSockets {
		l.engine.connClosed()
	}
	l.requestAccept(f)
}

// uncountServer removes c, which is past its connect, from the counts of its server.
func (l *loop) uncountServer(c *conn) {
	if c.server != nil {
		l.onServerData(c)
		delete(l.lastAnswers, c.index)
		c.frontend.backend.Release(c.server)
	}
}

// closeHalf closes the descriptor of a half.
func (l *loop) closeHalf(h *half) {
	sock.Close(h.fd)
	h.fd = -1
	h.tls = nil
	h.gen++
}
