package proxy

import (
	"errors"
	"io"
	"syscall"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/http2"
	"pen/proxy/internal/sock"
)

// A connection to a gRPC server is always read, so a call whose client has stalled holds up no other:
// its stream's window bounds what is buffered for it. The frames of all its calls are written together,
// at the end of the turn. loop_http2_calls.go says which calls share a connection.

// http2Server is the part of a serverConn that speaks HTTP/2.
type http2Server struct {
	*http2.Conn
	// socket has the state of the socket and of its buffers. The server halves of the calls have a copy
	// of its descriptor, but their flags describe their streams.
	socket half

	session *loopSession    // the client whose calls use the connection; nil: it is idle
	server  *backend.Server // the server that was selected for these calls
	calls   int
	bearer  *conn // the call against which the connection's buffers count, see bearsServerBuffers
	cut     Cause // why the server must get nothing more, see cutCalls; usually causeUnset

	abandoned abandonedCalls

	sent     int64 // bytes of frames that the socket has taken
	callsEnd int64 // the value of sent at which all frames with the calls' own bytes will have left
	isDirty  bool  // the connection is in loop.dirtyServers
}

// outputEnd returns the value of sent at which all present frames will have left.
func (s *http2Server) outputEnd() int64 { return s.sent + int64(len(s.Output())) }

// holdsRequests reports whether the socket has yet to take some bytes of a call.
func (s *http2Server) holdsRequests() bool { return s.sent < s.callsEnd }

// beginHTTP2 is called when a new connection to a server that speaks HTTP/2 is established. A PROXY
// header is no part of the request, and precedes the preface.
func (l *loop) beginHTTP2(c *conn, s *serverConn) {
	if size := l.proxyHeaderSize(c); size > 0 {
		// A new socket has room for the whole header, so a short write is a failure.
		if n, _ := sock.Send(s.fd, c.half[clientSide].pending.data()[:size]); n != size {
			s.http2.Abort()
		}
		l.dropProxyHeader(c)
	}
	// No further event will report the input or the failure that the connect has seen.
	serverHalf := &c.half[serverSide]
	s.http2.socket = half{fd: s.fd, tls: s.tls, flags: serverHalf.flags & readable}
	if s.isUnix || serverHalf.is(peerEnded|writeFailed) {
		s.http2.socket.flags |= readable | readUntilEAGAIN
	}
	serverHalf.flags &^= peerEnded | writeFailed
	s.user = nil
	l.markServerDirty(s)
}

// onHTTP2ServerEvent handles an event of an established connection to a gRPC server.
func (l *loop) onHTTP2ServerEvent(s *serverConn, events sock.Events) {
	switch events &^ sock.Writable {
	case 0:
	case sock.Readable:
		s.http2.socket.flags |= readable
	default: // EOF or an error follows the last byte
		s.http2.socket.flags |= readable | readUntilEAGAIN
	}
	l.markServerDirty(s)
}

// markServerDirty schedules serveHTTP2Server.
func (l *loop) markServerDirty(s *serverConn) {
	if !s.http2.isDirty {
		s.http2.isDirty = true
		l.dirtyServers = append(l.dirtyServers, s.id)
	}
}

// serveHTTP2Servers serves the connections that have had an event, or have frames to send.
func (l *loop) serveHTTP2Servers() {
	dirty := l.dirtyServers
	l.dirtyServers, l.dirtyServersNext = l.dirtyServersNext[:0], dirty
	for _, id := range dirty {
		if s := l.serverConns[id]; s != nil { // it may have been closed, or have gone to another loop
			l.serveHTTP2Server(s)
			l.measureAfterReading()
		}
	}
}

// maxServerRead is how much a connection is read in one turn, which is more than any stream's window.
const maxServerRead = 2 << 20

// serveHTTP2Server reads frames, relays for the calls that are ready, and sends the output. It reads all
// before it relays. A stream's window grows whenever its buffer is emptied, so with data left in the
// socket it would grow on an overloaded loop too.
func (l *loop) serveHTTP2Server(s *serverConn) {
	protocol := s.http2
	if protocol.cut != causeUnset {
		l.cutRemainingCalls(s)
		return
	}
	for left := maxServerRead; left > 0 && protocol.socket.is(readable); {
		left -= l.receiveFromServer(protocol)
	}
	for range protocol.Ready() {
		if call := protocol.NextReady(); call != nil {
			l.handleEvent(call.Owner.(*conn), serverSide, sock.Readable|sock.Writable)
		}
	}
	if l.serverConns[s.id] != s { // the last call has closed it
		return
	}
	l.sendToServer(s)
	protocol.isDirty = false
	switch {
	case protocol.calls == 0 && !protocol.Reusable():
		l.idleServers.remove(s.key, s)
	case protocol.socket.is(readable) || protocol.Ready() > 0 || protocol.cut != causeUnset:
		l.markServerDirty(s)
	}
}

// receiveFromServer makes one read if the socket may have input, and returns its size. It gives up a
// server that goes on sending while it does not read the replies to its frames.
func (l *loop) receiveFromServer(s *http2Server) int {
	socket := &s.socket
	if !socket.is(readable) {
		return 0
	}
	n, err := l.recvSocket(socket, l.buf)
	switch {
	case err == syscall.EAGAIN:
		socket.flags &^= readable
		socket.acknowledgeRecords()
		return 0
	case n <= 0 || !s.WantsInput() || s.Broken():
		socket.flags &^= readable
		s.Abort()
		return 0
	case n < len(l.buf):
		socket.shortRead()
	}
	socket.read += uint64(n)
	awaited := s.AwaitsSettings()
	s.Receive(l.buf[:n], l.now)
	if awaited && s.session != nil {
		l.wakeJoiners(s.session)
	}
	if s.AwaitsMore() {
		socket.awaitRest()
	}
	return n
}

// sendToServer writes as many frames as the socket takes. The calls' bytes may have waited since send
// has asked for the lease, so it asks again.
func (l *loop) sendToServer(s *serverConn) {
	protocol := s.http2
	for out := protocol.Output(); len(out) > 0; out = protocol.Output() {
		if protocol.Broken() || protocol.cut != causeUnset || (protocol.holdsRequests() && l.withholdsCalls(s)) {
			return
		}
		out = out[:min(len(out), maxFrameWrite)]
		n, err := s.write(out)
		if n < 0 && err != syscall.EAGAIN {
			n = len(out) // drops the output; the next read reports the error, after any responses
		}
		n = max(n, 0)
		protocol.sent += int64(n)
		protocol.Sent(n)
		if n < len(out) {
			return
		}
	}
}

// recvCall reads the response of a gRPC call. Its results have the form of a socket read's.
func (l *loop) recvCall(c *conn, b []byte) (int, sock.Errno) {
	h := l.http.at(c.index)
	n, err := h.call().Read(b)
	if n > 0 {
		h.server.http2.bearer = c
	}
	if len(h.server.http2.Output()) > 0 {
		l.markServerDirty(h.server)
	}
	switch {
	case errors.Is(err, io.EOF):
		return -1, syscall.EAGAIN // the response has ended, but not the server's connection
	case errors.Is(err, http2.ErrReset):
		l.logServerTLSError(c)
	}
	return streamResult(n, err)
}

// sendCall writes b to the stream of a gRPC call. Its results have the form of a socket write's.
func (l *loop) sendCall(c *conn, b []byte) (int, sock.Errno) {
	h := l.http.at(c.index)
	protocol := h.server.http2
	protocol.bearer = c
	if len(b) >= tightBuffer {
		l.limitUnsent(&protocol.socket)
	}
	l.beforeWrite(c, &protocol.socket)
	l.markServerDirty(h.server)
	for n := 0; ; {
		m, err := h.call().Write(b[n:])
		n += m
		if m > 0 {
			protocol.callsEnd = protocol.outputEnd()
			h.loopStream().callEnd = protocol.callsEnd
		}
		blocked := errors.Is(err, http2.ErrWouldBlock)
		if err != nil && !blocked && !errors.Is(err, http2.ErrReset) {
			h.call().Abandon() // the request cannot be translated, so no response will come
		}
		if len(protocol.Output()) >= bufferSize/2 { // waiting for the end of the turn would gain nothing
			l.sendToServer(h.server)
		}
		if m == 0 || !blocked {
			return streamResult(n, err)
		}
	}
}
