package proxy

import (
	"errors"
	"syscall"

	"pen/proxy/internal/http2"
	"pen/proxy/internal/sock"
)

// A connection to a server carries one gRPC call at a time, so each call needs its own write and read.
// The writes and reads of many calls are made back to back: code that alternates with system calls
// finds the processor's caches and branch predictions cold each time.

// beginHTTP2 is called when a new connection to a server that speaks HTTP/2 is established. A PROXY
// header is no part of the request, and precedes the preface.
func (l *loop) beginHTTP2(c *conn, s *serverConn) {
	if size := l.proxyHeaderSize(c); size > 0 {
		// A new socket has room for the whole header, so a short write is a failure.
		if n, _ := sock.Send(s.fd, c.half[clientSide].pending.data()[:size]); n != size {
			s.abort()
		}
		l.dropProxyHeader(c)
	}
	if serverHalf := &c.half[serverSide]; serverHalf.is(readable) || s.broken { // no further event will report this input or failure
		l.exchangeFrames(s)
		serverHalf.flags |= readable
	}
}

// serverRead is a read from an HTTP/2 server that is due in this turn.
type serverRead struct {
	id      int32  // id of the serverConn, which may be closed or leave the loop at any event
	data    []byte // bytes read from the HTTP/2 server; points into loop.buf
	drained bool   // the server's socket has no more input, EOF or error to report
}

// readBatch is how many reads from HTTP/2 servers are made before their data is relayed. The state of
// many more would not stay in the processor's cache.
const readBatch = 16

// serveServerReads makes the reads that the events of this turn have asked for, and relays the responses.
func (l *loop) serveServerReads() {
	for rest := l.serverReads; len(rest) > 0; {
		n := l.readServers(rest[:min(len(rest), readBatch)])
		for _, r := range rest[:n] { // parse all reads first, since relaying overwrites l.buf
			if len(r.data) > 0 {
				l.receiveFromServer(l.serverConns[r.id], r.data)
			}
		}
		for _, r := range rest[:n] {
			l.finishServerRead(r)
		}
		rest = rest[n:]
	}
	l.serverReads = l.serverReads[:0]
}

// readServers makes reads until half of l.buf is used, and returns how many entries it has handled. It
// ignores EOF and errors, which exchangeFrames then finds with its own read.
func (l *loop) readServers(reads []serverRead) (done int) {
	for room := l.buf; done < len(reads) && len(room) > len(l.buf)/2; done++ {
		r := &reads[done]
		s := l.serverConns[r.id]
		if s == nil || s.broken || !s.http2.WantsInput() {
			continue
		}
		if n, _ := s.read(room, false); n > 0 {
			r.drained = n < len(room) && (s.tls == nil || s.tls.readErr == nil)
			r.data, room = room[:n], room[n:]
		}
	}
	return done
}

func (l *loop) finishServerRead(r serverRead) {
	s := l.serverConns[r.id]
	switch {
	case s == nil:
		return
	case r.drained:
		s.sendFrames()
	default:
		l.exchangeFrames(s)
	}
	l.passServerEvent(s, sock.Readable|sock.Writable)
	l.measureAfterReading()
}

func (l *loop) receiveFromServer(s *serverConn, frames []byte) {
	l.buffers.read += int64(len(frames))
	s.http2.Receive(frames, l.now)
	s.broken = s.http2.Broken()
	if s.http2.AwaitsMore() { // a server with Nagle's algorithm would wait for the delayed ACK
		sock.Acknowledge(s.fd)
	}
}

// maxServerRead is how much of a connection exchangeFrames reads, which is more than its windows allow.
const maxServerRead = 2 << 20

// exchangeFrames moves what it can between a server's socket and its HTTP/2 state. It aborts the
// connection if the server sends more than the flow-control windows could allow.
func (l *loop) exchangeFrames(s *serverConn) {
	s.sendFrames()
	for left := maxServerRead; !s.broken; {
		n, err := s.read(l.buf, true)
		if err == syscall.EAGAIN {
			break
		}
		left -= n
		if n <= 0 || left < 0 || !s.http2.WantsInput() {
			s.abort()
			return
		}
		l.receiveFromServer(s, l.buf[:n])
	}
	s.sendFrames()
}

func (s *serverConn) sendFrames() {
	for out := s.http2.Output(); len(out) > 0 && !s.broken; out = s.http2.Output() {
		out = out[:min(len(out), maxFrameWrite)]
		n, err := s.write(out)
		s.sent += max(n, 0)
		if n < 0 && err != syscall.EAGAIN {
			// Drop the output. The next read reports the error, after any response.
			n = len(out)
		}
		s.http2.Sent(max(n, 0))
		if n < len(out) {
			return
		}
	}
}

func (s *serverConn) abort() {
	_, reset := s.http2.ResetCode()
	s.broken = !reset
	s.http2.Abort()
}

// recv reads the response on the current HTTP/2 stream. Its results have the form of a socket read's.
func (s *serverConn) recv(b []byte) (int, sock.Errno) {
	n, err := s.http2.Read(b)
	s.sendFrames()
	return streamResult(n, err)
}

// maxDeferredCall is the most bytes of a gRPC call's first write that sendCall defers to startCalls.
const maxDeferredCall = 4 << 10

// sendCall writes b to the HTTP/2 stream of a gRPC call. Its results have the form of a socket write's.
// It leaves a small first write of a call to startCalls. Later writes cannot wait, since the response
// may end the call, and close the connection, at any time.
func (l *loop) sendCall(h *httpState, b []byte) (int, sock.Errno) {
	for s, n := h.server, 0; ; {
		m, err := s.http2.Write(b[n:])
		if err == nil && s.sent == 0 && len(s.http2.Output()) <= maxDeferredCall {
			h.session.newCalls = append(h.session.newCalls, s.id)
			l.markDirty(h.session)
			return len(b), 0
		}
		if err != nil && !errors.Is(err, http2.ErrWouldBlock) && !errors.Is(err, http2.ErrReset) {
			s.abort() // the request cannot be translated, so no response will come
		}
		s.sendFrames()
		n += m
		if m == 0 || !errors.Is(err, http2.ErrWouldBlock) {
			return streamResult(n, err)
		}
	}
}

// startCalls makes the writes that sendCall has deferred.
func (l *loop) startCalls(session *loopSession) {
	for _, id := range session.newCalls {
		if s := l.serverConns[id]; s != nil {
			s.sendFrames()
		}
	}
	session.newCalls = session.newCalls[:0]
}
