package proxy

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/sock"
)

// tlsSocket is a TLS connection to a client or a server. To the rest of the loop it behaves like a
// non-blocking socket.
type tlsSocket struct {
	conn      *tls.Conn
	transport tlsTransport
	proof     *certs.Proof // nil: the peer is a server, or a client that was not asked for a certificate
	// heldByte is set while encrypted records are still buffered. send then reports the last
	// plaintext byte as unsent, so that code that waits for pending data also waits for the
	// records.
	heldByte bool
	readErr  error // the error that ended reading; kept since package tls returns some only once
}

// recv decrypts all available records, as many as fit into b. Unless untilEAGAIN is set, it takes a
// short read to mean that the socket is drained.
func (s *tlsSocket) recv(b []byte, untilEAGAIN bool) (n int, _ sock.Errno) {
	t := &s.transport
	t.drained = false
	t.untilEAGAIN = untilEAGAIN
	err, unsent := s.readErr, len(t.unsent)
	if err == nil {
		n, err = t.pool.tlsInput.Read(s.conn, b)
	}
	if len(t.unsent) > unsent { // the read has produced output: an alert, or the answer to a key update
		t.flush()
	}
	if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		s.readErr = err
	}
	switch {
	case n > 0:
		return n, 0
	case s.readErr == nil:
		return -1, syscall.EAGAIN
	case errors.Is(err, io.EOF):
		return 0, 0
	}
	// TCP may be intact after a TLS error, and then only a reset tells the peer that its data is
	// dropped.
	sock.ResetOnClose(t.fd)
	return -1, syscall.ECONNRESET
}

// send encrypts b, and tries to write all its records with one system call. After a short write,
// the next call must start with the unsent byte.
func (s *tlsSocket) send(b []byte) (int, sock.Errno) {
	t := &s.transport
	if err := t.flush(); err != 0 {
		return -1, err
	}
	fresh := b
	if s.heldByte {
		fresh = b[1:]
	}
	t.unsent = t.pool.records[:0]
	_, refused := s.conn.Write(fresh)
	t.pool.records = t.unsent
	err := t.flush()
	t.unsent = bytes.Clone(t.unsent)
	s.heldByte = len(t.unsent) > 0
	switch {
	case refused != nil:
		return -1, syscall.EPIPE
	case !s.heldByte:
		return len(b), 0
	case err != syscall.EAGAIN || len(b) == 1:
		return -1, err
	}
	return len(b) - 1, 0
}

// sendCloseNotify sends close_notify, once. It reports false if output still waits for room in the
// socket.
func (s *tlsSocket) sendCloseNotify() bool {
	_ = s.conn.CloseWrite() // the peer may be gone already
	return s.transport.flush() != syscall.EAGAIN
}

// tlsTransport is the net.Conn under package tls. It never blocks on the socket. Once the handshake
// is over, a read without data fails with a timeout, which package tls then survives. Package tls
// does not survive a write timeout, so writes are collected until flush.
type tlsTransport struct {
	fd          sock.FD
	pool        *pool
	handshake   *handshake // nil: the handshake is over
	received    []byte     // bytes read during the handshake, and not yet taken by package tls
	drained     bool       // a short read has shown that the socket has no more data
	untilEAGAIN bool       // a short read does not show that the socket has no more data
	failed      bool       // the socket has reported its error, and gives EOF from now on
	unsent      []byte     // output that the socket has not taken yet

	isTicket      bool   // the record that is written next is a session ticket, or ends with it
	delayedTicket []byte // a session ticket that waits for the next write, see BeforeTicket
}

// maxUnsentRecords bounds the bytes of TLS records that wait for a socket. It has room for one write
// of a loop, plus the records that package tls sends on its own. A write may be the data of one
// read plus a buffered response head that header rules have enlarged, or up to maxFrameWrite bytes
// of HTTP/2 frames.
const maxUnsentRecords = 1 << 20

// Read implements net.Conn.
func (t *tlsTransport) Read(b []byte) (int, error) {
	for len(t.received) == 0 && t.handshake != nil {
		if !t.handshake.awaitInput() {
			return 0, net.ErrClosed
		}
	}
	if len(t.received) > 0 {
		n := copy(b, t.received)
		t.received = t.received[n:]
		if len(t.received) == 0 {
			t.received = nil
		}
		return n, nil
	}
	if t.drained {
		return 0, os.ErrDeadlineExceeded
	}
	n, err := sock.Recv(t.fd, b)
	switch {
	case n > 0:
		t.drained = n < len(b) && !t.untilEAGAIN
		return n, nil
	case n == 0 && !t.failed:
		return 0, io.EOF
	case err == syscall.EAGAIN:
		return 0, os.ErrDeadlineExceeded
	}
	return 0, net.ErrClosed // package tls would treat some errnos as temporary
}

// Write implements net.Conn.
func (t *tlsTransport) Write(b []byte) (int, error) {
	if len(t.unsent)+len(b) > maxUnsentRecords {
		return 0, syscall.ENOBUFS
	}
	now := len(b)
	if t.isTicket {
		now = lastRecord(b)
	}
	t.unsent = append(append(t.unsent, t.delayedTicket...), b[:now]...)
	t.isTicket, t.delayedTicket = false, append([]byte(nil), b[now:]...)
	return len(b), nil
}

// flush sends the collected records. It returns the error that stopped it, such as EAGAIN.
func (t *tlsTransport) flush() sock.Errno {
	for len(t.unsent) > 0 {
		n, err := sock.Send(t.fd, t.unsent)
		if n < 0 {
			// EPIPE does not count as a failure: it follows a clean end of the peer's stream.
			t.failed = t.failed || err == syscall.ECONNRESET
			return err
		}
		t.unsent = t.unsent[n:]
	}
	t.unsent = nil
	return 0
}

// BeforeTicket delays the TLS 1.3 session ticket until the first data for the client. Package tls
// sends it during the handshake. A client that sends data and closes without reading would leave
// it unread, so its kernel would reset the connection and discard unsent data.
func (t *tlsTransport) BeforeTicket(version uint16) { t.isTicket = version == tls.VersionTLS13 }

// Protocols returns the ALPN protocols that the client may choose from.
func (t *tlsTransport) Protocols() []string { return t.handshake.protocols }

// Close and the following methods of net.Conn do nothing: the loop has the socket's addresses and
// timers, and closes it.
func (*tlsTransport) Close() error                     { return nil }
func (*tlsTransport) LocalAddr() net.Addr              { return &net.TCPAddr{} }
func (*tlsTransport) RemoteAddr() net.Addr             { return &net.TCPAddr{} }
func (*tlsTransport) SetDeadline(time.Time) error      { return nil }
func (*tlsTransport) SetReadDeadline(time.Time) error  { return nil }
func (*tlsTransport) SetWriteDeadline(time.Time) error { return nil }

// A TLS record begins with its type, a version and its length.
const (
	recordHead = 5
	maxRecord  = recordHead + 16<<10 + 2048
)

// recordSize returns the size of the record whose head b begins with.
func recordSize(b []byte) int { return recordHead + int(binary.BigEndian.Uint16(b[3:])) }

// lastRecord returns where the last record in b begins.
func lastRecord(b []byte) (at int) {
	for next := 0; next+recordHead <= len(b); next += recordSize(b[next:]) {
		at = next
	}
	return at
}

// awaitsRecord reports whether b is only a part of a TLS record. It is false if b has a record head's
// length and is not TLS at all, so that package tls gets to refuse it.
func awaitsRecord(b []byte) bool {
	const changeCipherSpec, applicationData, majorVersion = 20, 23, 3
	if len(b) < recordHead {
		return true
	}
	size := recordSize(b)
	return b[0] >= changeCipherSpec && b[0] <= applicationData &&
		b[1] == majorVersion &&
		size <= maxRecord &&
		len(b) < size
}

// isHandshakeRecord reports whether b begins like a TLS handshake record, such as a ClientHello.
func isHandshakeRecord(b []byte) bool { return bytes.HasPrefix(b, tlsRecordPrefix) }
