package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"

	"pen/proxy/internal/http2"
	"pen/proxy/internal/rawconn"
)

// netBuffer is the buffer for one read. At twice the size of a loop's buffer, bulk transfer over
// TLS costs a fifth less.
type netBuffer [128 << 10]byte

var netBuffers = sync.Pool{New: func() any { return new(netBuffer) }}

// connReader reads from one side of a connection, at most limit bytes at a time (0: a full buffer).
// Where the system allows, it holds no buffer while waiting, so an idle connection costs only its
// two goroutines.
type connReader struct {
	conn      net.Conn
	stream    *streamConn     // conn, if that is a stream
	transport *tlsTransport   // below conn, if that uses TLS
	raw       syscall.RawConn // nil: can not be waited for without a buffer
	try       func(uintptr) bool
	buf       *netBuffer
	limit     int
	n         int
	err       error
}

func newConnReader(conn net.Conn, datagrams bool) *connReader {
	c := &connReader{conn: conn, transport: transportOf(conn)}
	stream, isStream := conn.(interface{ asStream() *streamConn })
	switch {
	case isStream:
		c.stream = stream.asStream()
	case datagrams: // an empty datagram is not EOF
	case c.transport != nil:
		c.raw = c.transport.stopWaiting()
	default:
		c.raw = rawconn.Of(conn)
	}
	c.try = c.tryRead
	return c
}

// read waits for data and returns it; it is valid until release. It may return both data and an
// error.
func (c *connReader) read() (data []byte, err error) {
	switch {
	case c.stream != nil:
		err = c.readStream()
	case c.raw == nil:
		c.allocBuffer()
		c.n, err = c.conn.Read(c.space())
	case c.transport != nil:
		err = c.readSecure()
	default:
		err = c.readRaw()
	}
	if c.buf == nil {
		return nil, err
	}
	return c.buf[:c.n], err
}

func (c *connReader) allocBuffer() {
	if c.buf == nil {
		c.buf = netBuffers.Get().(*netBuffer)
	}
}

// space returns the part of the buffer that the next read may fill.
func (c *connReader) space() []byte {
	if c.limit == 0 {
		return c.buf[c.n:]
	}
	return c.buf[c.n:min(c.limit, len(c.buf))]
}

// release gives the buffer back.
func (c *connReader) release() {
	if c.buf != nil {
		netBuffers.Put(c.buf)
	}
	c.buf, c.n = nil, 0
}

// readRaw reads from a socket as soon as there is something.
func (c *connReader) readRaw() error {
	if err := c.raw.Read(c.try); err != nil {
		return err
	}
	return eofIfEmpty(c.n, c.err)
}

// tryRead reports whether there was something, or an error.
func (c *connReader) tryRead(fd uintptr) bool {
	c.allocBuffer()
	if c.n, c.err = rawconn.Read(fd, c.space()); errors.Is(c.err, syscall.EAGAIN) {
		c.release()
		return false
	}
	return true
}

// readStream reads from an HTTP/2 stream as soon as there is something.
func (c *connReader) readStream() (err error) {
	for err == nil {
		c.allocBuffer()
		if c.n, err = c.stream.tryRead(c.space()); !errors.Is(err, http2.ErrWouldBlock) {
			break
		}
		c.release()
		err = c.stream.await(forReading)
	}
	return err
}

// eofIfEmpty returns io.EOF for a read of 0 bytes without an error, and otherwise err.
func eofIfEmpty(n int, err error) error {
	if n > 0 || err != nil {
		return err
	}
	return io.EOF
}

// readSecure decrypts all available TLS records, as many as fit, or waits for one.
func (c *connReader) readSecure() error {
	for {
		c.allocBuffer()
		for len(c.space()) > 0 {
			n, err := c.conn.Read(c.space())
			c.n += n
			if err == nil {
				continue
			}
			if !errors.Is(err, os.ErrDeadlineExceeded) {
				return err
			}
			break
		}
		if c.n > 0 {
			return nil
		}
		c.release()
		if err := c.transport.waitReadable(); errors.Is(err, os.ErrDeadlineExceeded) {
			return err // a real deadline, not just lack of data
		}
	}
}

// transportOf returns the transport under a TLS connection, or nil if conn is not one.
func transportOf(conn net.Conn) *tlsTransport {
	secure, ok := conn.(*tls.Conn)
	if !ok {
		return nil
	}
	tt, _ := secure.NetConn().(*tlsTransport)
	return tt
}

// withoutTLS returns the connection itself, or what its TLS runs over.
func withoutTLS(conn net.Conn) net.Conn {
	if tt := transportOf(conn); tt != nil {
		return tt.Conn
	}
	return conn
}

// writeTo writes to one side of a connection.
func writeTo(conn net.Conn, data []byte) (int, error) {
	if tt := transportOf(conn); tt != nil {
		return tt.writeSecure(conn, data)
	}
	return conn.Write(data)
}
