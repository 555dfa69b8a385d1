package proxy

import (
	"syscall"

	"pen/proxy/internal/sock"
)

// recv reads from one side of c, through TLS or HTTP/2 if that side uses it.
func (l *loop) recv(c *conn, h *half, b []byte) (n int, err sock.Errno) {
	l.beforeRead(h)
	switch {
	case h.is(isStream):
		n, err = l.recvStream(l.http.at(c.index), b)
	case h.fd < 0:
		n, err = l.recvLastAnswers(c, b)
	case h.is(speaksHTTP2):
		n, err = l.http.at(c.index).server.recv(b)
	case h.tls == nil:
		n, err = sock.Recv(h.fd, b)
	default:
		// Only package tls knows whether an EOF has cut a record, and it may return buffered data
		// before an error. So after an EOF or error a short read does not mean that the input is
		// drained.
		n, err = h.tls.recv(b, h.is(peerEnded|readUntilEAGAIN))
		if h.is(peerEnded) || h.tls.readErr != nil {
			h.flags |= readUntilEAGAIN
		}
	}
	l.afterRead(h, max(n, 0))
	if n < 0 && h.tls != nil && h == &c.half[serverSide] {
		// Records without data, such as a session ticket, get no reply. Acknowledge them, or a server
		// with Nagle's algorithm would wait.
		if h.read == 0 && h.tls.transport.drained {
			sock.Acknowledge(h.fd)
		}
		l.logServerTLSError(c)
	}
	return n, err
}

// send writes to one side of c, through TLS or HTTP/2 if that side uses it. After a short write,
// the next call must start with the unsent bytes.
func (l *loop) send(c *conn, h *half, b []byte) (int, sock.Errno) {
	if h == &c.half[serverSide] && l.withholds(c) {
		return -1, syscall.EAGAIN
	}
	l.beforeWrite(c, h)
	c.forgetUnacked()
	switch {
	case h.is(isStream):
		return l.sendStream(l.http.at(c.index), b)
	case h.is(speaksHTTP2):
		return l.sendCall(l.http.at(c.index), b)
	case h.tls == nil:
		return sock.Send(h.fd, b)
	}
	return h.tls.send(b)
}

// sendCloseNotify sends close_notify, once, if h uses TLS. It reports whether nothing is left to
// send.
func (h *half) sendCloseNotify() bool {
	return h.tls == nil || h.is(writeFailed) || h.tls.sendCloseNotify()
}

// clientTLS returns the client's TLS connection, or nil for plaintext.
func (l *loop) clientTLS(c *conn) *tlsSocket {
	if c.half[clientSide].is(isStream) {
		c = l.http.at(c.index).session.conn
	}
	return c.half[clientSide].tls
}
