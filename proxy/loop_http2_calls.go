package proxy

import (
	"slices"
	"time"

	"pen/proxy/internal/http2"
	"pen/proxy/internal/sock"
)

// The gRPC calls of one client connection share their connections to a server; those of different
// clients never do. Each call is still selected, reserved and counted like any request. Its server half
// borrows the socket's descriptor, so probes and withholding need not know of sharing. The last call to
// leave parks or closes the connection.

// maxJoinWait is how long a call waits for the connects of other calls before it makes its own.
const maxJoinWait = 250 * time.Millisecond

// isCall reports whether c is a gRPC call.
func (l *loop) isCall(c *conn) bool {
	return c.half[clientSide].is(isStream) && l.http.at(c.index).stream.IsGRPC()
}

// call returns the stream of a gRPC call on its server connection, or nil.
func (h *httpState) call() *http2.Stream {
	if h.stream == nil {
		return nil
	}
	return h.loopStream().call
}

// hasJoined reports whether h is a call that has begun on a connection with other calls.
func (h *httpState) hasJoined() bool { return h.stream != nil && h.loopStream().joined }

// findBusy returns the oldest busy connection that the call c may use, and of which fits is true.
func (l *loop) findBusy(c *conn, h *httpState, fits func(*http2Server) bool) *serverConn {
	if !sock.Native { // nothing would show that an abandoned call is held up, see noteAbandoned
		return nil
	}
	// Withholding keeps its record by call, so a further call could outlast the record of its socket.
	if len(h.session.serverConns) == 0 || h.needsNewConn() || len(l.withholding.conns) > 0 {
		return nil
	}
	key, pooled := h.poolKey(c.frontend, c.server)
	if !pooled {
		return nil
	}
	epoch := c.frontend.dialEpoch.Load()
	for _, s := range h.session.serverConns {
		if s.http2.server == c.server && s.key == key && s.epoch == epoch && s.http2.cut == causeUnset && fits(s.http2) {
			return s
		}
	}
	return nil
}

// joinBusy sends the call c over a busy connection to the server that was selected for it, and reports
// whether there was one. No call joins a long one. That connection may have been silent for so long that a
// firewall has forgotten it, and the long call would be lost with the new one, see noteAbandoned.
func (l *loop) joinBusy(c *conn) bool {
	h := l.http.at(c.index)
	s := l.findBusy(c, h, func(s *http2Server) bool {
		return s.OldestAge(l.now) < serverIdleTime && s.HasRoomFor(h.head(c))
	})
	if s == nil {
		return false
	}
	c.frontend.backend.Reusing(&c.selection, c.server, c.client, l.stateTime)
	c.frontend.reusedServerConns.Add(1)
	l.dropProxyHeader(c)
	l.attachIdle(c, h, s)
	return true
}

// awaitsOtherConnect reports whether the call c waits for a connection that another call is making, and
// whose server has yet to announce its limits. If so, c dials again at each tick, and at wakeJoiners.
func (l *loop) awaitsOtherConnect(c *conn) bool {
	h := l.http.at(c.index)
	if l.findBusy(c, h, (*http2Server).AwaitsSettings) == nil {
		return false
	}
	stream := h.loopStream()
	if stream.joinsUntil == 0 {
		stream.joinsUntil = l.tick + ticks(maxJoinWait)
	}
	if l.tick >= stream.joinsUntil {
		return false
	}
	c.phase = phaseNoFiles
	l.wheel.add(&l.conns, c, l.tick+1)
	return true
}

// wakeJoiners schedules redialJoiners, because a connection has been made or has failed.
func (l *loop) wakeJoiners(session *loopSession) {
	session.wakesJoiners = true
	l.markDirty(session)
}

// redialJoiners continues the calls of a client that wait for the connects of its other calls.
func (l *loop) redialJoiners(session *loopSession) {
	session.wakesJoiners = false
	l.eachStream(session, func(c *conn) {
		if c.phase == phaseNoFiles && l.isCall(c) {
			l.redial(c)
		}
	})
}

// eachStream calls do with each stream of a client. do may close any of them.
func (l *loop) eachStream(session *loopSession, do func(*conn)) {
	refs := make([]connRef, len(session.streams))
	for i, stream := range session.streams {
		refs[i] = refOf(stream.conn)
	}
	for _, ref := range refs {
		if c := l.conns.at(ref.index); refOf(c) == ref && c.phase != phaseFree {
			do(c)
		}
	}
}

// eachCall calls do with each call on s. do may close any of them.
func (l *loop) eachCall(s *serverConn, do func(*conn)) {
	l.eachStream(s.http2.session, func(c *conn) {
		if l.http.at(c.index).server == s {
			do(c)
		}
	})
}

// beginCall gives c a stream on the connection h.server.
func (l *loop) beginCall(c *conn, h *httpState) {
	s, protocol := h.server, h.server.http2
	stream := h.loopStream()
	stream.joined = protocol.calls > 0
	protocol.calls++
	if !stream.joined {
		protocol.UseReserve(&l.buffers.spareWindow)
		protocol.session = h.session
		protocol.server = c.server
		s.key, _ = h.poolKey(c.frontend, c.server)
		h.session.serverConns = append(h.session.serverConns, s)
	}
	stream.call = protocol.Open(c, h.head(c), l.now)
	stream.callStart = protocol.outputEnd()
	stream.callEnd = 0
	c.half[serverSide].flags |= speaksHTTP2 | readUntilEAGAIN | noDelay | unsentLimited
}

// endCall closes the stream of c, if that is a call with a server. If other calls use the connection, c
// gives it up. Otherwise c becomes its only user, and must park or close it.
func (l *loop) endCall(c *conn, h *httpState) {
	if h.call() == nil {
		return
	}
	s, protocol, serverHalf := h.server, h.server.http2, &c.half[serverSide]
	if protocol.calls > 1 && h.call().AwaitsResponse() {
		l.noteAbandoned(c, s)
	}
	h.call().Close()
	h.loopStream().call = nil
	serverHalf.flags &^= speaksHTTP2
	protocol.calls--
	if protocol.bearer == c {
		protocol.bearer = nil
	}
	if protocol.calls > 0 {
		h.server = nil
		serverHalf.forgetSocket()
		if len(protocol.Output()) > 0 || protocol.Ready() > 0 {
			l.markServerDirty(s)
		}
		return
	}
	session := protocol.session
	at := slices.Index(session.serverConns, s)
	session.serverConns = slices.Delete(session.serverConns, at, at+1)
	protocol.session = nil
	if protocol.socket.read == 0 {
		l.wakeJoiners(session)
	}
}

// sharesServerSocket reports whether c is a call whose server connection carries other calls too.
func (l *loop) sharesServerSocket(c *conn) bool {
	return c.half[serverSide].is(speaksHTTP2) && l.http.at(c.index).server.http2.calls > 1
}

// progressFD returns the socket of one side of c, or -1 if its progress may be that of other calls.
func (l *loop) progressFD(c *conn, side int) sock.FD {
	if side == serverSide && l.sharesServerSocket(c) {
		return -1
	}
	return c.half[side].fd
}

// bearsServerBuffers reports whether the buffers of c's server connection count against c. Those of a
// shared connection count against the call that has last moved data. A share for each call would make
// quiet calls look like stalled readers, which are reset first.
func (l *loop) bearsServerBuffers(c *conn) bool {
	if !l.sharesServerSocket(c) {
		return true
	}
	protocol := l.http.at(c.index).server.http2
	if protocol.bearer == nil && protocol.holdsRequests() {
		protocol.bearer = c
	}
	return protocol.bearer == c
}

// withholdsCalls is withholds for all calls on s. They have one client, so it is true of all or none.
func (l *loop) withholdsCalls(s *serverConn) bool {
	if !l.isStalled(s.http2.session.conn) {
		return false
	}
	l.eachCall(s, l.noteWithheld)
	return true
}

// cutCalls is called before c is cut off from its server. If c is a call, nothing more is written to its
// connection, and the other calls there are cut off in this turn too. Only the close of the socket takes
// back what the kernel has; the reset of a stream would arrive behind it.
func (l *loop) cutCalls(c *conn, why Cause) {
	if l.sharesServerSocket(c) {
		l.cutConnection(l.http.at(c.index).server, why)
	}
}

// cutConnection stops writing to s, and has its calls cut off in this turn. The first cause counts.
func (l *loop) cutConnection(s *serverConn, why Cause) {
	if s.http2.cut == causeUnset {
		s.http2.cut = why
	}
	l.markServerDirty(s)
}

func (l *loop) cutRemainingCalls(s *serverConn) {
	l.eachCall(s, func(c *conn) { l.cutServer(c, s.http2.cut) })
}
