package proxy

import (
	"syscall"

	"pen/proxy/internal/sock"
)

// recv reads from one side of c, through TLS or HTTP/2 if that side uses it.
func (l *loop) recv(c *conn, h *half, b []byte) (n int, err sock.Errno) {
	switch {
	case h.is(isStream):
		n, err = l.recvStream(l.http.at(c.index), b)
	case h.is(speaksHTTP2):
		n, err = l.recvCall(c, b)
	case h.fd < 0:
		n, err = l.recvLastAnswers(c, b)
	default:
		n, err = l.recvSocket(h, b)
		if n < 0 && h.tls != nil && h == &c.half[serverSide] {
			h.acknowledgeRecords()
			l.logServerTLSError(c)
		}
		return n, err
	}
	l.buffers.read += int64(max(n, 0))
	return n, err
}

// recvSocket reads from the socket of h, through TLS if it uses that.
func (l *loop) recvSocket(h *half, b []byte) (n int, err sock.Errno) {
	l.beforeRead(h)
	if h.tls == nil {
		n, err = sock.Recv(h.fd, b)
	} else {
		// Only package tls knows whether an EOF has cut a record, and it may return buffered data
		// before an error. So after an EOF or error a short read does not mean that the input is
		// drained.
		n, err = h.tls.recv(b, h.is(peerEnded|readUntilEAGAIN))
		if h.is(peerEnded) || h.tls.readErr != nil {
			h.flags |= readUntilEAGAIN
		}
	}
	l.afterRead(h, max(n, 0))
	return n, err
}

// send writes to one side of c, through TLS or HTTP/2 if that side uses it. After a short write,
// the next call must start with the unsent bytes.
func (l *loop) send(c *conn, h *half, b []byte) (int, sock.Errno) {
	if h == &c.half[serverSide] && l.withholds(c) {
		return -1, syscall.EAGAIN
	}
	c.forgetUnacked()
	switch {
	case h.is(isStream):
		return l.sendStream(l.http.at(c.index), b)
	case h.is(speaksHTTP2):
		return l.sendCall(c, b)
	}
	l.beforeWrite(c, h)
	if h.tls == nil {
		return sock.Send(h.fd, b)
	}
	return h.tls.send(b)
}

// sendCloseNotify sends close_notify, once, if h uses TLS and does not merely borrow its socket. It
// reports whether nothing is left to send.
func (h *half) sendCloseNotify() bool {
	return h.tls == nil || h.is(writeFailed|speaksHTTP2) || h.tls.sendCloseNotify()
}

// clientTLS returns the client's TLS connection, or nil for plaintext.
func (l *loop) clientTLS(c *conn) *tlsSocket {
	if c.half[clientSide].is(isStream) {
		c = l.http.at(c.index).session.conn
	}
	return c.half[clientSide].tls
}
