package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"

	"golang.org/x/sys/unix"
)

// loopTLS is the TLS of a client in a loop. To the rest of the loop it reads and writes as a socket does.
type loopTLS struct {
	conn   *tls.Conn
	socket loopSocket
	from   requester
	// heldByte says that the last byte that was encrypted counts as not sent, until the socket has taken all
	// records. So whoever waits for pending data waits for them, too.
	heldByte bool
	readErr  error // has ended what the client sends; package tls would tell some only once
}

// openTLS lets the client's side of c go by way of a TLS whose handshake is over.
func (l *loop) openTLS(c *conn, secure *tls.Conn, from requester) {
	h, transport := &c.half[clientSide], transportOf(secure)
	s := &loopTLS{conn: secure, socket: loopSocket{Conn: transport.Conn, fd: h.fd}, from: from}
	transport.Conn, l.secure[c.index] = &s.socket, s
	h.flags |= speaksTLS
}

// clientTLS returns that of c; nil: its client talks plain.
func (l *loop) clientTLS(c *conn) *tls.Conn {
	if !c.half[clientSide].is(speaksTLS) {
		return nil
	}
	return l.secure[c.index].conn
}

// requester is the client of c as one who sends requests.
func (l *loop) requester(c *conn) requester {
	if !c.half[clientSide].is(speaksTLS) {
		return requester{addr: c.client}
	}
	return l.secure[c.index].from
}

// recv reads from one side of c, by way of its TLS if it has any.
func (l *loop) recv(c *conn, h *half, b []byte) (int, errno) {
	if h.is(speaksTLS) {
		return l.secure[c.index].recv(h, b)
	}
	return recv(h.fd, b)
}

// send writes likewise. What it has not taken is what it gets next.
func (l *loop) send(c *conn, h *half, b []byte) (int, errno) {
	if h.is(speaksTLS) {
		return l.secure[c.index].send(b)
	}
	return send(h.fd, b)
}

// sendCloseNotify tells a client of TLS, once, that it has had all. It reports whether nothing is
// left to send.
func (l *loop) sendCloseNotify(c *conn) bool {
	if c.half[clientSide].flags&(speaksTLS|writeFailed) != speaksTLS {
		return true
	}
	s := l.secure[c.index]
	_ = s.conn.CloseWrite() // it may be gone already
	return s.socket.flush() != unix.EAGAIN
}

// recv takes all records that are there, as many as fit.
func (s *loopTLS) recv(h *half, b []byte) (n int, _ errno) {
	if h.is(peerEnded) {
		h.flags |= readUntilEAGAIN // whether that was within a record, only package tls can tell
	}
	s.socket.drained, s.socket.untilEAGAIN = false, h.is(readUntilEAGAIN)
	err := s.readErr
	for m := 0; n < len(b) && err == nil; n += m {
		m, err = s.conn.Read(b[n:])
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.readErr = err
		h.flags |= readUntilEAGAIN // it comes after the data
	}
	switch {
	case n > 0:
		return n, 0
	case s.readErr == nil:
		return -1, unix.EAGAIN
	case errors.Is(err, io.EOF):
		return 0, 0
	}
	resetOnClose(h.fd) // the socket is well, and what was for the client is dropped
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

// loopSocket is what a loopTLS runs over. It never waits: package tls goes on after a read that has timed out,
// but not after such a write.
type loopSocket struct {
	net.Conn    // what it was before, for its addresses
	fd          int32
	drained     bool   // a short read has shown that there is no more
	untilEAGAIN bool   // that proves nothing
	unsent      []byte // records that the socket has not taken
}

// maxUnsent is room for one write of a loop, and for what package tls answers by itself meanwhile.
const maxUnsent = 2 * bufferSize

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
	return 0, net.ErrClosed // package tls would take some numbers for temporary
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

// flush sends what was left over, and tells why not all of it.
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
