package proxy

import (
	"syscall"

	"pen/proxy/internal/sock"
)

// Only the close of a socket makes the kernel give up the data that it has not delivered, and the close
// also discards the received data. So cutServer first reads a server's last answers into memory. From
// there they reach the client like the answers of a server that has sent a reset.

// lastAnswers is what was unread in a server's socket when cutServer closed it.
type lastAnswers struct {
	data     []byte
	finished bool // the server's last data was followed by EOF
}

// reachesServer reports whether c is a TCP connection whose data can still get to its server.
func (c *conn) reachesServer() bool {
	return c.phase == phasePromoted || (c.holdsStream() && c.half[serverSide].fd >= 0)
}

// cutServer ends a connection so that its server gets no more of the client's data, not even from the
// kernel. c may be in any phase. In phaseOpen and phaseClosing, the client still gets what the server
// has answered.
func (l *loop) cutServer(c *conn, why Cause) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	if (c.phase != phaseOpen && c.phase != phaseClosing) || clientHalf.is(isIdler) {
		if serverHalf.fd >= 0 && c.phase != phaseFlow {
			sock.ResetOnClose(serverHalf.fd)
		}
		l.flushAndClose(c, why)
		return
	}
	if serverHalf.fd < 0 {
		return // the server's socket is closed already
	}
	if why == ServerUnreachable && c.phase == phaseOpen && clientHalf.is(speaksHTTP) {
		if h := l.http.at(c.index); h.reused && !h.Answered() {
			l.leaveDeadServer(c, h)
			return
		}
	}
	l.setCause(c, why)
	if clientHalf.is(isCandidate) {
		l.dropCandidate(c)
	}
	between := clientHalf.flags&(speaksHTTP|isStream) == speaksHTTP && l.isBetweenRequests(c)
	if between {
		serverHalf.flags |= readEnded
		serverHalf.sendCloseNotify()
	} else {
		l.keepLastAnswers(c)
		sock.ResetOnClose(serverHalf.fd)
	}
	l.closeServerHalf(c)
	serverHalf.flags = serverHalf.flags&^(writable|useSplice|speaksHTTP2) | noSplice
	if clientHalf.pending != nil {
		l.dropPending(clientHalf)
	}
	switch {
	case clientHalf.is(isStream):
		l.relay(c) // ends the HTTP/2 stream as if its server had failed
		return
	case between || clientHalf.is(readEnded):
		clientHalf.flags |= readEnded
	default:
		clientHalf.flags |= readEnded | readFailed
	}
	l.closeWhenFlushed(c)
}

// keepLastAnswers reads what has arrived from c's server into l.lastAnswers. So that a server cannot
// keep it reading, it stops after what the socket held plus one buffer. The extra buffer covers records
// that package tls has read ahead. HTTP/2 needs no such limit, since it bounds its input itself.
func (l *loop) keepLastAnswers(c *conn) {
	serverHalf := &c.half[serverSide]
	if serverHalf.is(readEnded) {
		return
	}
	serverHalf.flags |= readable | readUntilEAGAIN
	held, _ := sock.Buffered(serverHalf.fd)
	var last lastAnswers
	for len(last.data) <= held+bufferSize || serverHalf.is(speaksHTTP2) {
		n, _ := l.recv(c, serverHalf, l.buf)
		last.finished = n == 0
		if n <= 0 {
			break
		}
		last.data = append(last.data, l.buf[:n]...)
	}
	l.lastAnswers[c.index] = last
}

// recvLastAnswers reads from the data that keepLastAnswers has saved for a server that was cut off. At
// the end it returns EOF if the server had sent one, and otherwise ECONNRESET.
func (l *loop) recvLastAnswers(c *conn, b []byte) (int, sock.Errno) {
	last := l.lastAnswers[c.index]
	if len(last.data) == 0 && !last.finished {
		return -1, syscall.ECONNRESET
	}
	n := copy(b, last.data)
	last.data = last.data[n:]
	l.lastAnswers[c.index] = last
	return n, 0
}
