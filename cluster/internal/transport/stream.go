package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync/atomic"
	"time"
)

// Stream is a connection, for one purpose, to a peer that has the key and a compatible hello. Its
// receiver must close it. Close waits for the peer for closeTime at most.
type Stream struct {
	net.Conn
	Hello Hello // the peer's
}

// UnwrapTLS stops using TLS on a PurposeRelease stream. Each end calls it before any data is sent. It
// returns the bare connection, which another process can inherit, and a secret known only to the
// two ends of this connection. Others can read or cut off the traffic from then on, but a message
// with a MAC under the secret was made for this connection. The caller must still close the stream.
//
// Only the end that dialled may send. It can do so at once, because the other end's TLS layer has read
// nothing beyond the hello.
func (s Stream) UnwrapTLS() (net.Conn, [32]byte, error) {
	m, ok := s.Conn.(*muxConn)
	if !ok || s.Hello.Purpose != PurposeRelease {
		return nil, [32]byte{}, fmt.Errorf("step out of tls on a stream for %s", s.Hello.Purpose)
	}
	state := m.Conn.ConnectionState()
	secret, err := state.ExportKeyingMaterial("EXPORTER-pen-release", nil, 32)
	if err != nil {
		return nil, [32]byte{}, fmt.Errorf("step out of tls: %w", err)
	}
	m.unwrapped.Store(true)
	return m.raw.Conn, [32]byte(secret), nil
}

// muxConn is the Mux's record of a stream.
type muxConn struct {
	*tls.Conn
	hello     Hello // the peer's
	mux       *Mux
	raw       *rawConn
	dialed    netip.AddrPort // the address that was dialled; zero for an incoming connection
	unwrapped atomic.Bool    // Stream.UnwrapTLS was called, so the connection no longer uses TLS
	closed    atomic.Bool
}

// accepted reports whether the peer opened the connection.
func (m *muxConn) accepted() bool { return !m.dialed.IsValid() }

func (m *muxConn) Close() error {
	if m.closed.Swap(true) {
		return nil // an earlier Close has closed the connection, or is closing it
	}
	m.mux.unregister(m)
	if m.unwrapped.Load() {
		return m.raw.Close()
	}
	return m.raw.closeTLS(m.Conn)
}

// rawConn is the connection below TLS.
type rawConn struct {
	net.Conn
	addr     netip.Addr   // the address of the other end
	budget   atomic.Int64 // bytes that the handshake may still read; negative: unlimited
	otherKey atomic.Bool  // the peer's SNI is the label of a cluster key that this node lacks
	evicted  atomic.Bool  // the connection was closed to make room for another handshake
	closing  atomic.Bool
}

func newRawConn(c net.Conn) *rawConn {
	r := &rawConn{Conn: c, addr: addrPort(c.RemoteAddr()).Addr()}
	r.budget.Store(handshakeBytes)
	return r
}

var errTooMuch = errors.New("more than a handshake has")

func (c *rawConn) Read(b []byte) (int, error) {
	left := c.budget.Load()
	if left < 0 {
		return c.Conn.Read(b)
	}
	if left == 0 {
		return 0, errTooMuch
	}
	n, err := c.Conn.Read(b[:min(int64(len(b)), left)])
	c.budget.Add(-int64(n))
	return n, err
}

// liftLimits removes the handshake's read limit and deadline.
func (c *rawConn) liftLimits() {
	c.budget.Store(-1)
	c.SetDeadline(time.Time{})
}

// SetWriteDeadline caps the deadline while the connection is closing: crypto/tls would wait 5 s for
// a peer that does not read.
func (c *rawConn) SetWriteDeadline(t time.Time) error {
	if limit := time.Now().Add(closeTime); c.closing.Load() && t.After(limit) {
		t = limit
	}
	return c.Conn.SetWriteDeadline(t)
}

// closeTLS closes a connection with a TLS close_notify alert.
func (c *rawConn) closeTLS(t net.Conn) error {
	c.closing.Store(true)
	return t.Close()
}

// IsConnClosed reports whether err means that either end closed the connection.
func IsConnClosed(err error) bool {
	return errors.Is(err, io.EOF) ||
		errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, io.ErrClosedPipe) ||
		errors.Is(err, net.ErrClosed) ||
		isReset(err)
}

// IsTimeout reports whether err is a network timeout.
func IsTimeout(err error) bool {
	t, ok := errors.AsType[net.Error](err)
	return ok && t.Timeout()
}

// Streams is what the cluster needs from its port. Mux and memnet.Host implement it.
type Streams interface {
	// Dial connects to the node at that address. The error is or wraps syscall.ECONNREFUSED if the
	// host is up but no process listens.
	Dial(ctx context.Context, to netip.AddrPort, p Purpose) (Stream, error)
	// Accept returns the channel of incoming streams for a purpose.
	Accept(p Purpose) <-chan Stream
}
