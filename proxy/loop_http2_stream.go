package proxy

import (
	"errors"
	"io"
	"slices"
	"syscall"

	"pen/proxy/internal/http2"
	"pen/proxy/internal/sock"
)

// loopStream is a loop's state of one stream of an HTTP/2 client.
type loopStream struct {
	clientStream
	conn        *conn
	at          int       // the stream's index in loopSession.streams
	target      *frontend // in phaseNoSlot: the service whose connection slot the stream waits for
	badResponse error     // why the server's response cannot be translated
}

// streamsSpare is how many closed streams a loop keeps for reuse.
const streamsSpare = 256

func (l *loop) allocStream() (s *loopStream) {
	last := len(l.spareStreams) - 1
	if last < 0 {
		return new(loopStream)
	}
	s, l.spareStreams = l.spareStreams[last], l.spareStreams[:last]
	return s
}

func (l *loop) freeStream(s *loopStream) {
	*s = (loopStream{})
	if len(l.spareStreams) < streamsSpare {
		l.spareStreams = append(l.spareStreams, s)
	}
}

// openStream gives a new stream its conn, and reads its request.
func (l *loop) openStream(s *loopSession, ready *http2.Stream) {
	if s.mustReconnect() {
		s.protocol.Shutdown()
	}
	l.engine.conns.Add(1)
	c := l.newConn(s.entry, -1, s.conn.client, s.number, nil)
	c.half[clientSide].flags |= isStream | readable | readUntilEAGAIN | noSplice | s.conn.half[clientSide].flags&inAnyMode
	stream := l.allocStream()
	*stream = loopStream{clientStream: s.newStream(ready, l.now), conn: c, at: len(s.streams)}
	ready.Owner, s.streams = stream, append(s.streams, stream)
	h := l.openHTTP(c, s.from, s.forwarded, s.addrs)
	h.stream = &stream.clientStream
	h.session = s
	h.restarted = s.hadStream
	s.hadStream = true
	l.readFirstRequest(c)
}

// loopStream returns the stream of a conn that isStream.
func (h *httpState) loopStream() *loopStream { return h.stream.Owner.(*loopStream) }

// awaitedSession returns the client's connection if c is a stream whose response waits for that
// client, and otherwise nil. A stream has no socket that would show the client's progress.
func (l *loop) awaitedSession(c *conn) *conn {
	if !c.half[clientSide].is(isStream) || c.half[serverSide].pending == nil {
		return nil
	}
	return l.http.at(c.index).session.conn
}

// admitStream moves a stream to the service that its request is for; out holds that request. It reports
// whether it did; if not, the stream waits for a connection slot or is refused.
func (l *loop) admitStream(c *conn, h *httpState, to *frontend, out []byte) bool {
	admitted, why := h.stream.admit(
		to,
		&h.httpExchange,
		l.engine,
		l.idleServers.hasOwn(to, &h.httpExchange, l.stateTime),
		l.now,
	)
	switch {
	case admitted:
		c.frontend, c.number = to, int32(h.stream.number)
	case why != causeUnset:
		l.refuseRequest(c, to, why)
	default:
		stream := h.loopStream()
		stream.target, h.session.waiting = to, append(h.session.waiting, stream)
		c.phase, c.half[clientSide].pending = phaseNoSlot, l.pool.store(out)
		l.wheel.add(&l.conns, c, l.deadline(c))
	}
	return admitted
}

// retryAdmission tries again to get a connection slot for a stream in phaseNoSlot. On success it sends
// the stream's request.
func (l *loop) retryAdmission(c *conn) {
	h, clientHalf := l.http.at(c.index), &c.half[clientSide]
	stream := h.loopStream()
	to := stream.target
	admitted, why := stream.admit(
		to,
		&h.httpExchange,
		l.engine,
		l.idleServers.hasOwn(to, &h.httpExchange, l.stateTime),
		l.now,
	)
	if !admitted && why == causeUnset {
		l.wheel.add(&l.conns, c, l.deadline(c))
		return
	}
	l.stopAwaitingSlot(c)
	l.wheel.remove(&l.conns, c)
	c.phase = phaseConnecting
	if !admitted {
		l.refuseRequest(c, to, why)
		return
	}
	c.frontend, c.number = to, int32(stream.number)
	out := append(l.requests[:0], clientHalf.pending.data()...)
	l.pool.discard(&clientHalf.pending)
	l.sendRequest(c, h, h.prepare(to, out))
}

func (l *loop) stopAwaitingSlot(c *conn) {
	h := l.http.at(c.index)
	if i := slices.Index(h.session.waiting, h.loopStream()); i >= 0 {
		h.session.waiting = slices.Delete(h.session.waiting, i, i+1)
	}
}

// recvStream reads the request of a client's HTTP/2 stream. Its results have the form of a socket
// read's.
func (l *loop) recvStream(h *httpState, b []byte) (int, sock.Errno) {
	l.markDirty(h.session)
	return streamResult(h.stream.Read(b))
}

func (l *loop) sendStream(h *httpState, b []byte) (int, sock.Errno) {
	n, err := h.stream.Write(b)
	l.markDirty(h.session)
	if len(h.session.protocol.Output()) >= bufferSize/2 {
		// The output is already large, so waiting for the end of the turn would gain nothing.
		l.sendFrames(h.session)
	}
	if err != nil && !errors.Is(err, http2.ErrWouldBlock) && !errors.Is(err, http2.ErrReset) {
		h.loopStream().badResponse = err
		return -1, syscall.EPROTO
	}
	return streamResult(n, err)
}

// streamResult turns the result of a stream's Read or Write into that of a system call.
func streamResult(n int, err error) (int, sock.Errno) {
	switch {
	case n > 0 || err == nil || errors.Is(err, io.EOF):
		return n, 0
	case errors.Is(err, http2.ErrWouldBlock):
		return -1, syscall.EAGAIN
	}
	return -1, syscall.ECONNRESET
}

// endStreamTurn ends an HTTP/2 stream that has finished or failed, or schedules another turn if it has
// more to do. A stream has no lingering close: it ends with its response, unless the server still
// reads the request, see wantsRestOfRequest.
func (l *loop) endStreamTurn(c *conn, h *httpState, more bool) {
	serverHalf := &c.half[serverSide]
	switch bad := h.loopStream().badResponse; {
	case bad != nil && h.stream.CanRespond():
		l.sendBadGateway(c, h, bad)
	case bad != nil:
		l.setCause(c, BadResponse)
		l.abort(c)
	case h.stream.Responded() && !h.InRequest() && c.isFlushed():
		l.releaseServer(c, h, Answered)
	case h.stream.Failed(), h.stream.Responded() && (serverHalf.is(writeFailed) || !h.wantsRestOfRequest()):
		l.abortStream(c)
	case serverHalf.is(readEnded) && serverHalf.pending == nil:
		if !serverHalf.is(readFailed) {
			h.stream.CloseWrite()
		}
		l.close(c)
	case more:
		l.queueTurn(c)
	}
}

// abortStream ends a stream whose request is unfinished or unwanted.
func (l *loop) abortStream(c *conn) {
	switch a := l.accessInfos.at(c.index); {
	case a == nil || a.cause != causeUnset:
	case l.http.at(c.index).stream.Responded():
		a.cause = Answered
	case c.isPastConnect():
		a.cause = ClientReset
	default:
		a.cause = ClientLeft
	}
	l.abort(c)
}

// closeStream is the part of close that removes a stream from its session and frees its connection
// slot.
func (l *loop) closeStream(c *conn) {
	h := l.http.at(c.index)
	s, stream := h.session, h.loopStream()
	last := len(s.streams) - 1
	s.streams[stream.at], s.streams[last].at = s.streams[last], stream.at
	s.streams[last], s.streams = nil, s.streams[:last]
	stream.release(l.engine)
	l.freeStream(stream)
	s.retry = true
	l.markDirty(s)
}
