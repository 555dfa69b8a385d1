//go:build !linux || portable

package sock

import (
	"bytes"
	"cmp"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

const (
	bufferSize = 128 << 10 // the buffer of each direction of a stream
	idleRead   = 2 << 10   // the reading goroutine's buffer, unless data comes in bulk

	// Package net does not tell when the peer has acknowledged data, so data counts as delivered after
	// deliveryTime.
	deliveryTime = time.Second

	// A closed socket goes on writing its buffered data for up to resetLinger if it is to end with a
	// reset, and for up to closeLinger otherwise.
	resetLinger = 100 * time.Millisecond
	closeLinger = time.Minute

	// halfClosedPoll is how often a TCP socket that has read EOF, but not sent it, looks for a reset.
	halfClosedPoll = time.Second
)

var (
	buffers     = sync.Pool{New: func() any { return new(bytes.Buffer) }}
	bulkBuffers = sync.Pool{New: func() any { return new([bufferSize / 2]byte) }}

	lingering atomic.Int64 // closed sockets that are still writing
)

// put appends b to a buffer that is taken from the pool if need be.
func put(buffer **bytes.Buffer, b []byte) {
	if *buffer == nil {
		*buffer = buffers.Get().(*bytes.Buffer)
	}
	(*buffer).Write(b)
}

func length(buffer *bytes.Buffer) int {
	if buffer == nil {
		return 0
	}
	return buffer.Len()
}

// open begins to read from a stream that is connected. The caller holds mu.
func (s *socket) open(conn net.Conn) {
	s.conn, s.local, s.peer = conn, addrPortOf(conn.LocalAddr()), addrPortOf(conn.RemoteAddr())
	if tcp, ok := conn.(*net.TCPConn); ok && !s.noDelay { // package net turns TCP_NODELAY on by default
		_ = tcp.SetNoDelay(false)
	}
	go s.read()
}

// read is the goroutine that reads from the connection into s.in.
func (s *socket) read() {
	var idle [idleRead]byte
	err := error(nil)
	for err == nil {
		var n int
		if n, err = s.readInto(idle[:]); n == len(idle) {
			bulk := bulkBuffers.Get().(*[bufferSize / 2]byte)
			for err == nil && n >= len(idle) {
				n, err = s.readInto(bulk[:])
			}
			bulkBuffers.Put(bulk)
		}
	}
	if errors.Is(err, io.EOF) {
		s.watchHalfClosed()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fail(errnoOf(err))
}

// readInto reads once from the connection into b, appends the data to s.in, and waits until s.in has
// room for another read, or the socket is closed or reset.
func (s *socket) readInto(b []byte) (int, error) {
	n, err := s.conn.Read(b)
	s.mu.Lock()
	defer s.mu.Unlock()
	if n > 0 && !s.closed {
		put(&s.in, b[:n])
		s.notify(Readable)
	}
	for !s.closed && length(s.in) > bufferSize/2 && !s.isReset() {
		s.changed.Wait()
	}
	if s.closed {
		return 0, net.ErrClosed
	}
	return n, err
}

// isReset reports whether a write on a TCP connection has failed. The peer then sends no more, so only
// what the kernel holds is left to read.
func (s *socket) isReset() bool { return s.writeErr != 0 && s.peer.IsValid() }

// watchHalfClosed reports EOF to the poller, and then polls for a reset. A read also returns EOF after
// a reset if a write has already consumed the error, so the socket is asked whether it is still
// connected.
func (s *socket) watchHalfClosed() {
	_, isTCP := s.conn.(*net.TCPConn)
	connected := !isTCP || isConnected(s.conn)
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed || s.broken:
		return
	case s.writeErr != 0 || (!connected && !s.sentEOF):
		s.fail(cmp.Or(s.writeErr, syscall.ECONNRESET))
		return
	case !s.readEnded:
		s.readEnded = true
		s.notify(Readable | PeerEnded)
	}
	if isTCP && !s.sentEOF {
		time.AfterFunc(halfClosedPoll, s.watchHalfClosed)
	}
}

// fail reports that the connection is broken, once. The caller holds mu.
func (s *socket) fail(err Errno) {
	if !s.broken {
		s.err = err
		s.broken = true
		s.readEnded = true
		s.notify(s.state())
	}
}

// Recv reads what the socket's goroutine has received.
func Recv(fd FD, b []byte) (int, Errno) {
	s := lock(fd)
	defer s.mu.Unlock()
	switch {
	case s.udp != nil:
		d, err := s.nextDatagram()
		if err != 0 {
			return -1, err
		}
		return copy(b, d.data), 0
	case s.in != nil:
		n, _ := s.in.Read(b)
		if s.in.Len() == 0 {
			buffers.Put(s.in)
			s.in = nil
		}
		s.changed.Broadcast()
		return n, 0
	case !s.readEnded:
		return -1, syscall.EAGAIN
	case s.err != 0:
		return -1, s.takeError()
	}
	return 0, 0
}

// HasInput reports whether a stream has data to read.
func HasInput(fd FD) bool {
	s := lock(fd)
	defer s.mu.Unlock()
	return s.in != nil
}

// Send sends a datagram at once. On a stream it buffers as much of b as fits, for a goroutine to write.
// The error of a failed TCP write is returned only after all received data has been read from the
// kernel. That imitates Linux, which delivers the peer's last data ahead of its reset.
func Send(fd FD, b []byte) (int, Errno) {
	s := lock(fd)
	defer s.mu.Unlock()
	switch {
	case s.udp != nil:
		n, err := s.udp.Write(b)
		if err != nil {
			return -1, errnoOf(err)
		}
		return n, 0
	case s.broken || s.wantsEOF:
		return -1, cmp.Or(s.takeError(), syscall.EPIPE)
	case len(b) == 0:
		return 0, 0
	}
	n := min(len(b), s.room())
	s.wantsRoom = n < len(b)
	if n == 0 {
		return -1, syscall.EAGAIN
	}
	put(&s.out, b[:n])
	s.startWriting()
	return n, 0
}

func (s *socket) room() int {
	if s.conn == nil || s.writeErr != 0 {
		return 0
	}
	return bufferSize - s.inFlight - length(s.out)
}

// Shutdown sends EOF after the buffered data.
func Shutdown(fd FD) {
	s := lock(fd)
	defer s.mu.Unlock()
	if s.conn != nil && !s.wantsEOF {
		s.wantsEOF = true
		s.startWriting()
	}
}

func (s *socket) startWriting() {
	if !s.writing {
		s.writing = true
		go s.write()
	}
}

// write is the goroutine that writes s.out to the connection. It ends when s.out is empty, or a write
// fails.
func (s *socket) write() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for s.out != nil && s.writeErr == 0 {
		out := s.out
		s.out, s.inFlight = nil, out.Len()
		s.mu.Unlock()
		_, err := out.WriteTo(s.conn)
		out.Reset()
		buffers.Put(out)
		s.mu.Lock()
		s.inFlight, s.wroteAt = 0, time.Now()
		s.writeErr = errnoOf(err)
		if s.writeErr == 0 && s.wantsRoom {
			s.notify(Writable)
		}
	}
	s.writing = false
	switch half, _ := s.conn.(interface{ CloseWrite() error }); {
	case s.closed:
		if s.writeErr == 0 && !s.wantsReset {
			setLinger(s.conn, -1)
		}
		s.conn.Close()
		lingering.Add(-1)
	case s.isReset() && !s.readEnded:
		s.changed.Broadcast() // the reading goroutine reports the reset
	case s.writeErr != 0:
		s.fail(s.writeErr)
	case s.wantsEOF && half != nil:
		s.sentEOF = true
		_ = half.CloseWrite() // the reading goroutine sees any error of the connection
	}
}

// closeAfterWriting leaves the close to the writing goroutine. If the write runs out of time, or the
// process exits first, a TCP peer gets a reset, which tells it that the data is truncated.
func (s *socket) closeAfterWriting() {
	linger := closeLinger
	if s.wantsReset {
		linger = resetLinger
	}
	lingering.Add(1)
	setLinger(s.conn, 0)
	_ = s.conn.SetWriteDeadline(time.Now().Add(linger))
}

// AwaitClosed waits until the closed sockets have written their data, but no longer than most.
func AwaitClosed(most time.Duration) {
	for end := time.Now().Add(most); lingering.Load() > 0 && time.Now().Before(end); {
		time.Sleep(time.Millisecond)
	}
}

// ResetOnClose makes the close of fd a reset.
func ResetOnClose(fd FD) {
	s := lock(fd)
	defer s.mu.Unlock()
	s.wantsReset = true
	setLinger(s.conn, 0)
}

func setLinger(conn net.Conn, seconds int) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(seconds)
	}
}

// SetNoDelay turns Nagle's algorithm off or on.
func SetNoDelay(fd FD, on bool) {
	s := lock(fd)
	defer s.mu.Unlock()
	s.noDelay = on
	if tcp, ok := s.conn.(*net.TCPConn); ok {
		_ = tcp.SetNoDelay(on)
	}
}

// Acknowledge does nothing: package net cannot make the kernel send a delayed acknowledgement.
func Acknowledge(FD) {}

// SetKeepalive sets the keepalive of a TCP socket.
func SetKeepalive(fd FD, how net.KeepAliveConfig) {
	s := lock(fd)
	defer s.mu.Unlock()
	if tcp, ok := s.conn.(*net.TCPConn); ok {
		_ = tcp.SetKeepAliveConfig(how)
	}
}

// SystemKeepalive returns zero: the system's settings are not known.
func SystemKeepalive() net.KeepAliveConfig { return net.KeepAliveConfig{} }

// Unacked returns how many written bytes have not reached the kernel yet. Package net does not tell
// what the peer has acknowledged.
func Unacked(fd FD) int {
	s := lock(fd)
	defer s.mu.Unlock()
	return s.inFlight + length(s.out)
}

// Delivered reports whether all data has been with the kernel for deliveryTime.
func Delivered(fd FD) bool {
	s := lock(fd)
	defer s.mu.Unlock()
	return !s.writing && time.Since(s.wroteAt) >= deliveryTime
}

// Delivery returns 0 for both: the rate and the total are unknown.
func Delivery(FD) (rate, total uint64) { return 0, 0 }

// SetMaxUnsent does nothing.
func SetMaxUnsent(FD, int) {}

// Buffered returns how much data the socket holds outside the kernel. receiveBuffer is 0, because these
// sockets have no receive buffer that grows.
func Buffered(fd FD) (bytes, receiveBuffer int) {
	s := lock(fd)
	defer s.mu.Unlock()
	return length(s.in) + s.inFlight + length(s.out), 0
}

// FreezeReceiveBuffer does nothing.
func FreezeReceiveBuffer(FD, bool) {}

// RoundTrip returns 0: package net does not tell a socket's round-trip time.
func RoundTrip(FD) time.Duration { return 0 }

// ReaderPause reports false: package net does not tell when the peer last took data.
func ReaderPause(FD) (time.Duration, bool) { return 0, false }
