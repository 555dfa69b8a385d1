package proxy

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/http2"
)

// framedConn runs either end of an HTTP/2 connection on two goroutines, one for each direction of
// the socket.
type framedConn struct {
	socket    net.Conn
	hasOutput wait.Signal
	hasRoom   wait.Signal // the protocol may want input again
	ended     chan struct{}
	end       func() // closes ended, once

	mu       sync.Mutex // guards protocol and its streams
	protocol *http2.Conn
	onChange func() // is called with mu held, after each use of the protocol
}

func (c *framedConn) init(socket net.Conn, protocol *http2.Conn, onChange func()) {
	c.socket, c.protocol, c.onChange = socket, protocol, onChange
	c.hasOutput, c.hasRoom, c.ended = wait.NewSignal(), wait.NewSignal(), make(chan struct{})
	c.end = sync.OnceFunc(func() { close(c.ended) })
}

// locked calls f, which uses the protocol, and then acts on the result.
func (c *framedConn) locked(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
	c.changed()
}

// changed acts on a use of the protocol. The caller holds mu.
func (c *framedConn) changed() {
	if c.onChange(); len(c.protocol.Output()) > 0 || c.protocol.Done() {
		c.hasOutput.Send()
	}
}

// receive passes the socket's input to the protocol until either ends. It calls count for each read.
func (c *framedConn) receive(count func(n int)) error {
	in := newConnReader(c.socket, false)
	in.limit = 64 << 10
	defer in.release()
	for {
		data, err := in.read()
		wanted := true
		c.locked(func() {
			c.protocol.Receive(data, time.Now())
			wanted = c.protocol.WantsInput()
		})
		count(len(data))
		if in.release(); err != nil {
			return err
		}
		for !wanted {
			select {
			case <-c.hasRoom:
				c.locked(func() { wanted = c.protocol.WantsInput() })
			case <-c.ended:
				return net.ErrClosed
			}
		}
	}
}

// send writes the protocol's output to the socket. It returns nil when the protocol is Done.
func (c *framedConn) send(count func(n int)) error {
	for {
		var buf *netBuffer
		n, done := 0, false
		c.locked(func() {
			if out := c.protocol.Output(); len(out) > 0 {
				buf = netBuffers.Get().(*netBuffer)
				n = copy(buf[:], out)
				c.protocol.Sent(n)
			}
			done = c.protocol.Done()
		})
		switch {
		case n > 0:
			c.hasRoom.Send()
			_, err := writeTo(c.socket, buf[:n])
			if netBuffers.Put(buf); err != nil {
				return err
			}
			count(n)
		case done:
			return nil
		default:
			select {
			case <-c.hasOutput:
			case <-c.ended:
				return net.ErrClosed
			}
		}
	}
}

// streamConn makes a stream of a framedConn a blocking net.Conn.
type streamConn struct {
	conn      *framedConn
	stream    io.ReadWriter
	ready     [2]wait.Signal // for reading and writing
	deadlines [2]atomic.Pointer[time.Time]
}

const (
	forReading = iota
	forWriting
)

func (s *streamConn) init(conn *framedConn, stream io.ReadWriter) {
	s.conn, s.stream, s.ready = conn, stream, [2]wait.Signal{wait.NewSignal(), wait.NewSignal()}
}

func (s *streamConn) locked(f func()) { s.conn.locked(f) }

func (s *streamConn) asStream() *streamConn { return s }

// wake makes a waiting Read or Write try again.
func (s *streamConn) wake() {
	s.ready[forReading].Send()
	s.ready[forWriting].Send()
}

// tryRead is Read without waiting, so that a waiting reader needs no buffer.
func (s *streamConn) tryRead(b []byte) (n int, err error) {
	if s.expired(forReading) {
		return 0, os.ErrDeadlineExceeded
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if n, err = s.stream.Read(b); len(s.conn.protocol.Output()) > 0 {
		s.conn.hasOutput.Send()
	}
	return n, err
}

func (s *streamConn) expired(what int) bool {
	end := s.deadlines[what].Load()
	return end != nil && !time.Now().Before(*end)
}

// await waits until the stream may be ready, or its deadline may have passed.
func (s *streamConn) await(what int) error {
	var late <-chan time.Time
	if end := s.deadlines[what].Load(); end != nil {
		timer := time.NewTimer(time.Until(*end))
		defer timer.Stop()
		late = timer.C
	}
	select {
	case <-s.ready[what]:
	case <-late:
	case <-s.conn.ended:
		return net.ErrClosed
	}
	return nil
}

func (s *streamConn) Read(b []byte) (int, error) {
	for {
		if n, err := s.tryRead(b); !errors.Is(err, http2.ErrWouldBlock) {
			return n, err
		}
		if err := s.await(forReading); err != nil {
			return 0, err
		}
	}
}

// badResponseError says why a server's response cannot be sent as HTTP/2.
type badResponseError struct{ error }

// tryWrite is Write without waiting.
func (s *streamConn) tryWrite(b []byte) (int, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	n, err := s.stream.Write(b)
	if n > 0 || !errors.Is(err, http2.ErrWouldBlock) { // otherwise the writer would wake itself
		s.conn.changed()
	}
	return n, err
}

func (s *streamConn) Write(b []byte) (n int, _ error) {
	for !s.expired(forWriting) {
		m, err := s.tryWrite(b[n:])
		switch n += m; {
		case err == nil || errors.Is(err, http2.ErrReset):
			return n, err
		case !errors.Is(err, http2.ErrWouldBlock):
			return n, badResponseError{err}
		}
		if err := s.await(forWriting); err != nil {
			return n, err
		}
	}
	return n, os.ErrDeadlineExceeded
}

func (s *streamConn) LocalAddr() net.Addr  { return s.conn.socket.LocalAddr() }
func (s *streamConn) RemoteAddr() net.Addr { return s.conn.socket.RemoteAddr() }

func (s *streamConn) SetDeadline(t time.Time) error {
	return errors.Join(s.SetReadDeadline(t), s.SetWriteDeadline(t))
}

func (s *streamConn) SetReadDeadline(t time.Time) error  { return s.setDeadline(forReading, t) }
func (s *streamConn) SetWriteDeadline(t time.Time) error { return s.setDeadline(forWriting, t) }

func (s *streamConn) setDeadline(what int, t time.Time) error {
	if t.IsZero() {
		s.deadlines[what].Store(nil)
	} else {
		s.deadlines[what].Store(&t)
	}
	s.ready[what].Send()
	return nil
}

// grpcConn is a server connection that speaks HTTP/2, and carries one call at a time.
type grpcConn struct {
	streamConn
	frames   framedConn
	client   *http2.Client
	wasReset bool // the server has reset the current call before the socket ended; guarded by frames.mu
}

// newGRPCConn begins to speak HTTP/2 on socket. work runs its goroutines.
func newGRPCConn(socket net.Conn, work *sync.WaitGroup) *grpcConn {
	s := &grpcConn{client: http2.NewClient(transportOf(socket) != nil)}
	s.client.Next()
	s.init(&s.frames, s.client)
	s.frames.init(socket, s.client.Conn, s.wake)
	work.Go(func() { _ = s.frames.send(func(int) {}) }) // receive notices any error
	work.Go(func() {
		_ = s.frames.receive(func(int) {})
		s.locked(func() {
			_, reset := s.client.ResetCode()
			s.wasReset = reset && !s.client.Broken()
			s.client.Abort()
		})
	})
	return s
}

func (s *grpcConn) Close() error {
	s.frames.end()
	return withoutTLS(s.frames.socket).Close()
}
