package http2

import (
	"errors"
	"slices"
)

// Stream is one request and its response. At the server's end, Read returns the request as HTTP/1.1
// and Write takes the response in that form. Neither ever blocks.
type Stream struct {
	// Owner is for the caller. It is nil when NextReady returns the stream for the first time.
	Owner any

	conn   *Conn
	id     uint32
	in     inbound
	out    outbound
	isGRPC bool

	err       error // ErrReset, once the stream has failed
	code      Code  // of that reset
	seen      bool  // the caller knows the stream
	closed    bool  // by the caller
	overdue   bool  // a Tick has seen it linger
	isReady   bool  // it is in conn.ready
	isBlocked bool  // it is in conn.blocked
}

var (
	// ErrWouldBlock means that the call must be repeated when NextReady returns the stream.
	ErrWouldBlock = errors.New("the stream is not ready")
	// ErrReset means that the stream, or its connection, has ended with an error.
	ErrReset = errors.New("the stream was reset")
)

func (c *Conn) newStream(id uint32) *Stream {
	s := &Stream{conn: c, id: id}
	s.in.window, s.in.size, s.out.window = defaultWindow, defaultWindow, c.initialWindow
	c.streams[id] = s
	c.held++
	return s
}

// IsGRPC reports whether the request is a gRPC call, which a server takes only as HTTP/2.
func (s *Stream) IsGRPC() bool { return s.isGRPC }

// CanRespond reports whether the stream still awaits the head of its final response.
func (s *Stream) CanRespond() bool { return s.err == nil && !s.out.begun }

// Responded reports whether all of the response was written.
func (s *Stream) Responded() bool { return s.out.ended }

// Failed reports whether the stream was reset, by either end.
func (s *Stream) Failed() bool { return s.err != nil }

// Refuse resets the stream, and promises the client that its request was not processed.
func (s *Stream) Refuse() { s.Reset(codeRefused) }

// Reset ends the stream with an error, unless it has ended already.
func (s *Stream) Reset(code Code) {
	if s.conn.streams[s.id] != s {
		return
	}
	if !s.conn.isClient || s.out.begun { // otherwise the server does not know the stream
		s.conn.sendReset(s.id, code, s.in.window)
	}
	s.fail(code)
}

// Close frees the stream, and resets it if it has not ended. The caller must close each stream that
// NextReady has returned.
func (s *Stream) Close() {
	if s.closed {
		return
	}
	s.closed = true
	switch in := &s.in; {
	case s.conn.isClient:
		s.Reset(codeCancel)
	case !s.out.ended:
		s.Reset(codeInternal)
	case s.isGRPC || in.window == 0 || in.left > int64(in.window):
		s.Reset(codeNone) // the client may stop sending (RFC 9113, 8.1)
	}
	s.conn.held--
	s.conn.spare += s.in.size - defaultWindow
	s.in, s.err = inbound{window: s.in.window}, ErrReset
}

// linger discards a frame of a closed stream, whose response was complete before its request. Some
// clients take a reset for an error even then, so the request may end within the present window.
func (s *Stream) linger(size int, end bool) {
	if s.in.window -= size; end {
		s.retire()
	} else if s.in.window <= 0 {
		s.Reset(codeNone)
	}
}

// reject resets the stream because of an error of the peer. That is charged like a reset by the
// peer, which could otherwise have us cancel its requests for it.
func (s *Stream) reject(code Code) {
	s.conn.report(FaultMalformed)
	s.Reset(code)
	s.conn.spend(&s.conn.budgets.resets)
}

// fail notes that the stream was reset, by either end.
func (s *Stream) fail(code Code) {
	s.err, s.code = ErrReset, code
	s.in.text, s.in.body, s.in.trailer = nil, ring{}, nil
	s.retire()
}

// cutOff notes that the peer takes no more of the stream. A complete response can still be read: only
// the rest of its request is unwanted.
func (s *Stream) cutOff(code Code) {
	if s.conn.isClient && s.in.ended {
		s.out.ended = true
		s.retire()
	} else {
		s.fail(code)
	}
}

// retireIfEnded closes the stream for the protocol if both directions have ended.
func (s *Stream) retireIfEnded() {
	if s.in.ended && s.out.ended {
		s.conn.budgets.resets.refill(1)
		s.retire()
	}
}

func (s *Stream) retire() {
	c := s.conn
	delete(c.streams, s.id)
	if s.isBlocked {
		s.isBlocked, c.blocked = false, slices.DeleteFunc(c.blocked, func(b *Stream) bool { return b == s })
	}
	c.markReady(s)
}
