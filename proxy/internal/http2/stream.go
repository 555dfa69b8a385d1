package http2

import (
	"errors"
	"slices"
	"time"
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

	err       error // ErrReset, once the stream has failed or was closed
	code      Code  // the error code with which the stream has failed
	seen      bool  // NextReady has returned the stream to the caller
	closed    bool  // Close was called
	isOpen    bool  // the stream is in conn.streams
	isDelayed bool  // the stream is in conn.admission.delayed
	isReady   bool  // the stream was queued in conn.ready, and NextReady has not taken it out
	isBlocked bool  // the stream is in conn.blocked

	// These fields pace a client that cancels many requests; see cancel.go.
	hasToken   bool
	wasDelayed bool
	path       uint32 // the hash of the request's path
	cost       int32  // tokens of budgets.hasty for a cancellation before the response; cancel may add one
	arrived    time.Duration

	waits bool          // the latest Tick saw the stream wait for the client; sending and Close clear it
	since time.Duration // the time of the Tick that first saw the stream wait
}

var (
	// ErrWouldBlock means that the call must be repeated when NextReady returns the stream.
	ErrWouldBlock = errors.New("the stream is not ready")
	// ErrReset means that the stream was closed, or that it or its connection has ended with an error.
	ErrReset = errors.New("the stream was reset")
)

// open makes s a new stream.
func (c *Conn) open(s *Stream, id uint32) {
	*s = Stream{conn: c, id: id}
	s.in.window, s.in.size, s.out.window = defaultWindow, defaultWindow, c.initialWindow
	c.streams.add(s)
	c.held++
}

// IsGRPC reports whether the request is a gRPC call, which a server takes only as HTTP/2.
func (s *Stream) IsGRPC() bool { return s.isGRPC }

// CanRespond reports whether the stream still awaits the head of its final response.
func (s *Stream) CanRespond() bool { return s.err == nil && !s.out.begun }

// Responded reports whether all of the response was written.
func (s *Stream) Responded() bool { return s.out.ended }

// Failed reports whether the stream was closed, or was cut short by a reset or a lost connection.
func (s *Stream) Failed() bool { return s.err != nil }

// TrimBuffers frees the buffer for the body if that is empty, and returns the size of the receive
// buffers that remain.
func (s *Stream) TrimBuffers() (bytes int) {
	if s.in.body.used == 0 {
		s.in.body = ring{}
	}
	if s.in.scratch != nil {
		bytes = scratchSize
	}
	return bytes + len(s.in.text) + len(s.in.body.buf) + len(s.in.trailer)
}

// Refuse resets the stream, and promises the client that its request was not processed.
func (s *Stream) Refuse() { s.Reset(codeRefused) }

// Reset resets the stream with the given code, unless the stream has ended already.
func (s *Stream) Reset(code Code) {
	if !s.isOpen {
		return
	}
	if !s.conn.isClient || s.out.begun { // a server learns of a stream only from its head
		s.conn.sendReset(s.id, code, s.in.window)
	}
	s.fail(code)
}

// Close frees the stream, and resets it if it has not ended. After a complete response, a client that
// is still sending its request first gets lingerTime to end it, except in a gRPC call. The caller must
// close each stream that NextReady has returned, and forget it before it calls NextReady again: the
// memory is reused.
func (s *Stream) Close() {
	if s.closed {
		return
	}
	s.closed = true
	s.waits = false
	switch {
	case s.conn.isClient:
		s.Reset(codeCancel)
	case !s.out.ended:
		s.Reset(codeInternal)
	case s.isGRPC:
		s.Reset(codeNone) // the client may stop sending (RFC 9113, 8.1)
	case s.isOpen:
		s.conn.timer.lingers = true
		s.linger(0, false)
	}
	if s.hasToken {
		s.conn.budgets.cancels.refill(1)
		s.conn.admitDelayed()
	}
	s.conn.held--
	s.conn.spare += s.in.size - defaultWindow
	s.in.discard()
	s.in = inbound{window: s.in.window}
	s.err = ErrReset
}

// linger discards a frame of a closed stream, whose response was complete before its request. Some
// clients lose the response if a reset follows closely, so they get lingerTime to end the request.
func (s *Stream) linger(size int, end bool) {
	s.in.window -= size
	if end {
		s.retire()
	} else if s.in.window < defaultWindow/2 { // some clients wait for a window even to send an empty frame
		s.conn.sendNumbers(frameWindowUpdate, s.id, uint32(defaultWindow-s.in.window))
		s.in.window = defaultWindow
	}
}

// reject resets the stream because of an error of the peer. The reset is charged to a client's budgets,
// because the client could otherwise cancel its requests for free by provoking resets.
func (s *Stream) reject(code Code) {
	s.conn.report(FaultMalformed)
	s.forfeit()
	s.Reset(code)
	s.conn.spend(&s.conn.budgets.resets)
}

// fail ends the stream with an error code and drops its unread data. It sends nothing to the peer.
func (s *Stream) fail(code Code) {
	s.err = ErrReset
	s.code = code
	s.in.discard()
	s.retire()
}

// cutOff ends a stream because the peer takes no more of it. At the client's end, a response that is
// already complete can still be read: only the rest of the request is unwanted. Otherwise the stream
// fails.
func (s *Stream) cutOff(code Code) {
	if s.conn.isClient && s.in.ended {
		s.out.ended = true
		s.retire()
	} else {
		s.fail(code)
	}
}

// retireIfEnded removes the stream from the open streams if both directions have ended. Such a
// completed stream earns the peer a token in each of the budgets for resets and cancellations.
func (s *Stream) retireIfEnded() {
	if s.in.ended && s.out.ended {
		s.conn.budgets.resets.refill(1)
		s.conn.budgets.cancels.refill(1)
		s.conn.budgets.hasty.refill(1)
		s.retire()
	}
}

func (s *Stream) retire() {
	c := s.conn
	c.streams.remove(s)
	if s.isBlocked {
		s.isBlocked, c.blocked = false, without(c.blocked, s)
	}
	if s.isDelayed {
		s.isDelayed, c.admission.delayed = false, without(c.admission.delayed, s)
	}
	c.markReady(s)
}

func without(all []*Stream, s *Stream) []*Stream {
	if i := slices.Index(all, s); i >= 0 {
		return slices.Delete(all, i, i+1)
	}
	return all
}
