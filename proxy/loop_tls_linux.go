package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// loopTLS is a client's TLS connection in a loop. To the rest of the loop it behaves like a
// non-blocking socket.
type loopTLS struct {
	conn   *tls.Conn
	socket loopSocket
	// heldByte is set while encrypted records are still buffered. send then reports the last
	// plaintext byte as unsent, so that code that waits for pending data also waits for the
	// records.
	heldByte bool
	readErr  error // sticky: package tls returns some errors only once
}

// openTLS makes the client's side of c use a TLS connection whose handshake is complete.
func (l *loop) openTLS(c *conn, secure *tls.Conn) {
	h, transport := &c.half[clientSide], transportOf(secure)
	s := &loopTLS{conn: secure, socket: loopSocket{Conn: transport.Conn, fd: h.fd}}
	transport.Conn, l.secure[c.index] = &s.socket, s
	h.flags |= speaksTLS
}

// clientTLS returns the client's TLS connection, or nil for plaintext.
func (l *loop) clientTLS(c *conn) *tls.Conn {
	if c.half[clientSide].is(isStream) {
		c = l.http.at(c.index).session.conn
	}
	if !c.half[clientSide].is(speaksTLS) {
		return nil
	}
	return l.secure[c.index].conn
}

// recv reads from one side of c, through TLS or HTTP/2 if that side uses it.
func (l *loop) recv(c *conn, h *half, b []byte) (int, errno) {
	switch {
	case !h.is(speaksTLS | isStream | speaksHTTP2):
		return recv(h.fd, b)
	case h.is(speaksTLS):
		return l.secure[c.index].recv(h, b)
	case h.is(isStream):
		return l.recvStream(l.http.at(c.index), b)
	}
	return l.http.at(c.index).server.recv(b)
}

// send writes to one side of c, through TLS or HTTP/2 if that side uses it. After a short write,
// the next call must start with the unsent bytes.
func (l *loop) send(c *conn, h *half, b []byte) (int, errno) {
	switch {
	case !h.is(speaksTLS | isStream | speaksHTTP2):
		return send(h.fd, b)
	case h.is(speaksTLS):
		return l.secure[c.index].send(b)
	case h.is(isStream):
		return l.sendStream(l.http.at(c.index), b)
	}
	return l.http.at(c.index).server.send(b)
}

// sendCloseNotify sends close_notify to a TLS client, once. It reports whether nothing is left to
// send.
func (l *loop) sendCloseNotify(c *conn) bool {
	if c.half[clientSide].flags&(speaksTLS|writeFailed) != speaksTLS {
		return true
	}
	s := l.secure[c.index]
	_ = s.conn.CloseWrite() // it may be gone already
	return s.socket.flush() != unix.EAGAIN
}

// recv decrypts all available records, as many as fit into b.
func (s *loopTLS) recv(h *half, b []byte) (n int, _ errno) {
	if h.is(peerEnded) {
		h.flags |= readUntilEAGAIN // only package tls knows if the EOF cut a record
	}
	s.socket.drained, s.socket.untilEAGAIN = false, h.is(readUntilEAGAIN)
	err := s.readErr
	for m := 0; n < len(b) && err == nil; n += m {
		m, err = s.conn.Read(b[n:])
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.readErr = err
		h.flags |= readUntilEAGAIN // the next read returns the error
	}
	switch {
	case n > 0:
		return n, 0
	case s.readErr == nil:
		return -1, unix.EAGAIN
	case errors.Is(err, io.EOF):
		return 0, 0
	}
	resetOnClose(h.fd) // TCP is intact, but data for the client is dropped
	return -1, unix.ECONNRESET
}

func (s *loopTLS) send(b []byte) (int, errno) {
	if err := s.socket.flush(); err != 0 {
		return -1, err
	}
	fresh := b
	if s.heldByte {
		fresh = b[1:]
	}
	if _, err := writeTo(s.conn, fresh); err != nil {
		return -1, unix.EPIPE
	}
	switch s.heldByte = len(s.socket.unsent) > 0; {
	case !s.heldByte:
		return len(b), 0
	case len(b) == 1:
		return -1, unix.EAGAIN
	}
	return len(b) - 1, 0
}

// loopSocket is the transport under a loopTLS. It never blocks. A read without data fails with a
// timeout, which package tls survives. It does not survive a write timeout, so writes are buffered.
type loopSocket struct {
	net.Conn    // the original connection, for its addresses
	fd          int32
	drained     bool   // a short read has shown that there is no more
	untilEAGAIN bool   // short reads do not set drained
	unsent      []byte // records that the socket has not taken
}

// maxUnsent has room for one write of a loop, plus the records that package tls sends on its own.
// The largest write is a read with a response head that was held, and has grown by header rules.
const maxUnsent = 1 << 20

func (s *loopSocket) Read(b []byte) (int, error) {
	if s.drained {
		return 0, os.ErrDeadlineExceeded
	}
	n, err := recv(s.fd, b)
	switch {
	case n >= 0:
		s.drained = n < len(b) && !s.untilEAGAIN
		return n, eofIfEmpty(n, nil)
	case err == unix.EAGAIN:
		return 0, os.ErrDeadlineExceeded
	}
	return 0, net.ErrClosed // package tls would treat some errnos as temporary
}

func (s *loopSocket) Write(b []byte) (int, error) {
	rest := b
	if len(s.unsent) == 0 && len(b) > 0 {
		n, err := send(s.fd, b)
		if n < 0 && err != unix.EAGAIN {
			return 0, err
		}
		rest = b[max(n, 0):]
	}
	if len(s.unsent)+len(rest) > maxUnsent {
		return 0, unix.ENOBUFS
	}
	s.unsent = append(s.unsent, rest...)
	return len(b), nil
}

// flush sends the buffered records. It returns the error that stopped it, such as EAGAIN.
func (s *loopSocket) flush() errno {
	for len(s.unsent) > 0 {
		n, err := send(s.fd, s.unsent)
		if n < 0 {
			return err
		}
		s.unsent = s.unsent[n:]
	}
	s.unsent = nil
	return 0
}
