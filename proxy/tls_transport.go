package proxy

import (
	"bytes"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"pen/proxy/internal/rawconn"
)

// tlsTransport is the connection underneath crypto/tls. During a client's handshake it releases the
// cpuLimiter while it waits for data. For a connReader its reads do not block, so that an idle
// connection holds no buffer. It also coalesces the records of one write.
type tlsTransport struct {
	net.Conn
	cpu       cpuLimiter      // nil: the handshake is over
	hello     *helloCopy      // nil: the handshake is over
	raw       syscall.RawConn // nil: reads block
	protocols []string

	// Data read by waitReadable, which needs a buffer anyway.
	scratch [512]byte
	held    []byte // the unconsumed part of scratch
	drained bool   // the socket was empty when it was read last
	err     error  // returned once held is consumed

	// Arguments and results of one socket read, see tryRead.
	buf   []byte
	waits bool
	got   int
	bad   error
	try   func(uintptr) bool

	mu            sync.Mutex // guards the rest: other goroutines may send a TLS alert
	gather        bool
	out           *[]byte
	isTicket      bool   // the record that is written next is a session ticket, or ends with it
	delayedTicket []byte // the ticket
}

func newTLSTransport(conn net.Conn, turns cpuLimiter) *tlsTransport {
	tt := &tlsTransport{Conn: conn, cpu: turns}
	tt.try = tt.tryRead
	return tt
}

// Read implements net.Conn. During the handshake it releases the cpuLimiter while it blocks.
func (tt *tlsTransport) Read(b []byte) (n int, err error) {
	switch {
	case tt.cpu != nil:
		tt.cpu.release()
		defer tt.cpu.acquire()
		n, err = tt.Conn.Read(b)
		tt.hello.add(b[:n])
	case tt.raw == nil:
		n, err = tt.Conn.Read(b)
	default:
		n, err = tt.readNow(b)
	}
	return n, err
}

// SetWriteDeadline does nothing. crypto/tls allows 5 s for close_notify, but that queues behind all
// the data that a slow client has yet to read, and without it the stream looks truncated.
func (tt *tlsTransport) SetWriteDeadline(time.Time) error { return nil }

// Protocols are those that the client may choose.
func (tt *tlsTransport) Protocols() []string { return tt.protocols }

// stopWaiting makes reads non-blocking, where the platform allows. It returns the RawConn to wait
// on instead.
func (tt *tlsTransport) stopWaiting() syscall.RawConn {
	if tt.raw == nil {
		tt.raw = rawconn.Of(tt.Conn)
	}
	return tt.raw
}

// readNow reads without blocking. It reports "no data" as a deadline error, after which crypto/tls
// can continue.
func (tt *tlsTransport) readNow(b []byte) (int, error) {
	switch {
	case len(tt.held) > 0:
		n := copy(b, tt.held)
		tt.held = tt.held[n:]
		return n, nil
	case tt.err != nil:
		return 0, tt.err
	case tt.drained:
		return 0, os.ErrDeadlineExceeded
	}
	n, err := tt.readSocket(b, false)
	if errors.Is(err, syscall.EAGAIN) {
		return 0, os.ErrDeadlineExceeded
	}
	return n, err
}

// waitReadable blocks until there is data or an error. The next read returns that error too.
func (tt *tlsTransport) waitReadable() error {
	n, err := tt.readSocket(tt.scratch[:], true)
	tt.held, tt.err = tt.scratch[:n], err
	return err
}

// readSocket reads from the socket.
func (tt *tlsTransport) readSocket(b []byte, wait bool) (int, error) {
	tt.buf, tt.waits = b, wait
	err := tt.raw.Read(tt.try)
	tt.buf = nil
	if err != nil {
		return 0, err
	}
	tt.drained = tt.got < len(b) // after a short read, wait before reading again
	return tt.got, eofIfEmpty(tt.got, tt.bad)
}

// tryRead reads once without blocking. As syscall.RawConn.Read expects, it reports whether the read
// is over; false means to wait until fd is readable.
func (tt *tlsTransport) tryRead(fd uintptr) bool {
	tt.got, tt.bad = rawconn.Read(fd, tt.buf)
	return !errors.Is(tt.bad, syscall.EAGAIN) || !tt.waits
}

// gatherSize holds a few records: one read's worth of data plus the TLS overhead.
const gatherSize = len(netBuffer{}) + 4<<10

var gatherBuffers = sync.Pool{New: func() any {
	b := make([]byte, 0, gatherSize)
	return &b
}}

// Write writes b, or buffers it while records are being coalesced.
func (tt *tlsTransport) Write(b []byte) (n int, err error) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	n = len(b)
	switch {
	case tt.isTicket:
		last := lastRecord(b)
		tt.isTicket, tt.delayedTicket = false, bytes.Clone(b[last:])
		b = b[:last]
	case len(tt.delayedTicket) > 0:
		b, tt.delayedTicket = append(tt.delayedTicket, b...), nil
	}
	if tt.gather {
		*tt.out = append(*tt.out, b...)
	} else if len(b) > 0 {
		_, err = tt.Conn.Write(b)
	}
	if err != nil {
		return 0, err
	}
	return n, nil
}

// lastRecord returns where the last record in b begins.
func lastRecord(b []byte) (at int) {
	const head = 5 // type, version, length
	for next := 0; next+head <= len(b); {
		at = next
		next += head + int(binary.BigEndian.Uint16(b[next+3:]))
	}
	return at
}

// BeforeTicket delays the TLS 1.3 session ticket until the first data for the client. crypto/tls
// sends it with the server's first flight. A client that sends data and closes without reading
// would leave it unread, so its kernel would reset the connection and discard unsent data.
func (tt *tlsTransport) BeforeTicket(version uint16) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	tt.isTicket = version == tls.VersionTLS13
}

// maxSingleRecord is a size that crypto/tls always fits into one record, even the small ones at the
// start of a stream.
const maxSingleRecord = 1 << 10

// writeSecure writes data to the TLS connection, with one system call for all its records.
func (tt *tlsTransport) writeSecure(conn net.Conn, data []byte) (int, error) {
	if len(data) <= maxSingleRecord {
		return conn.Write(data)
	}
	tt.mu.Lock()
	tt.gather, tt.out = true, gatherBuffers.Get().(*[]byte)
	tt.mu.Unlock()
	n, err := conn.Write(data)
	tt.mu.Lock()
	defer tt.mu.Unlock()
	if _, bad := tt.Conn.Write(*tt.out); bad != nil {
		n, err = 0, bad
	}
	*tt.out = (*tt.out)[:0]
	gatherBuffers.Put(tt.out)
	tt.gather, tt.out = false, nil
	return n, err
}
