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
)

// tlsTransport is what TLS runs over. During a client's handshake it takes turns with
// others. For a connReader it reads what is there and does not wait for more, so that who waits
// need not hold a buffer; and it puts records together that are written at once.
type tlsTransport struct {
	net.Conn
	cpu       cpuLimiter      // nil: the handshake is over
	hello     *helloCopy      // nil: the same
	raw       syscall.RawConn // nil: reads wait
	protocols []string

	// What waitReadable has read: it needs some place for that anyway.
	scratch [512]byte
	held    []byte // of it, not yet taken
	drained bool   // the socket was empty when it was read last
	err     error  // comes when held has been taken

	// For a read of the socket: where to, whether to wait, and what came of it.
	buf   []byte
	waits bool
	got   int
	bad   error
	try   func(uintptr) bool

	mu            sync.Mutex // guards the rest: others may send a notice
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

// Read reads. While the handshake waits for the client it is nobody's turn.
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

// SetWriteDeadline does nothing. Package tls gives the notice of the end 5 s, but it is
// behind all that a slow client has yet to take, and without it that would look cut off.
func (tt *tlsTransport) SetWriteDeadline(time.Time) error { return nil }

// Protocols are those that the client may choose.
func (tt *tlsTransport) Protocols() []string { return tt.protocols }

// stopWaiting lets reads return at once from now on, where the system can. It returns what to wait for instead.
func (tt *tlsTransport) stopWaiting() syscall.RawConn {
	if tt.raw == nil {
		tt.raw = rawOf(tt.Conn)
	}
	return tt.raw
}

// readNow reads what is there. Package tls goes on after an error that says that
// there is nothing at the moment, as after a deadline.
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

// waitReadable returns when there is something to read, or an error, which a read gives
// as well.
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
	tt.drained = tt.got < len(b) // what comes after that is waited for
	return tt.got, eofIfEmpty(tt.got, tt.bad)
}

func (tt *tlsTransport) tryRead(fd uintptr) bool {
	tt.got, tt.bad = readFD(fd, tt.buf)
	return !errors.Is(tt.bad, syscall.EAGAIN) || !tt.waits
}

// gatherSize is a few records: what is read at once, and what TLS adds.
const gatherSize = len(netBuffer{}) + 4<<10

var gatherBuffers = sync.Pool{New: func() any {
	b := make([]byte, 0, gatherSize)
	return &b
}}

// Write writes, or keeps what is to be written together.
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

// BeforeTicket lets the session ticket of TLS 1.3 go to a client with the first bytes that are
// for it. Package tls sends it with its first words. Who sends something and closes without
// having read anything would have it in its socket unread, and so its kernel would break the
// connection off and throw away what it has not sent yet.
func (tt *tlsTransport) BeforeTicket(version uint16) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	tt.isTicket = version == tls.VersionTLS13
}

// maxSingleRecord is how much package tls surely puts into one record: those at the
// beginning of a stream are small.
const maxSingleRecord = 1 << 10

// writeSecure writes with one call what may be several records.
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
