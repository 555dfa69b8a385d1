package proxy

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
)

// netBuffer is what is read at once. With twice as much as a loop takes, bulk over TLS
// costs a fifth less.
type netBuffer [128 << 10]byte

var netBuffers = sync.Pool{New: func() any { return new(netBuffer) }}

// connReader reads from one side of a connection. Of it most is read at once; 0: as much as
// there is room for. Where the system allows it, it has
// no buffer while it waits: one who is idle costs no more than its two goroutines.
type connReader struct {
	conn      net.Conn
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
	switch {
	case datagrams: // an empty one is no end
	case c.transport != nil:
		c.raw = c.transport.stopWaiting()
	default:
		c.raw = rawOf(conn)
	}
	c.try = c.tryRead
	return c
}

// read waits for bytes and returns them; they are good until release. There may be
// some beside an error.
func (c *connReader) read() (data []byte, err error) {
	switch {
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

// space is what may be read into.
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
	if c.n, c.err = readFD(fd, c.space()); errors.Is(c.err, syscall.EAGAIN) {
		c.release()
		return false
	}
	return true
}

// eofIfEmpty is the error for a read of n bytes: none of them are the end of the stream.
func eofIfEmpty(n int, err error) error {
	if n > 0 || err != nil {
		return err
	}
	return io.EOF
}

// readSecure takes all records that are there, as many as fit, or waits for one.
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
			return err // one that was set
		}
	}
}

// transportOf returns what a TLS connection runs over, nil for another one.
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
