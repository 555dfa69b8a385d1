package proxy

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"

	"pen/proxy/internal/http1"
)

// requests forwards a client's requests: heads are rewritten, bodies pass unchanged. Pipelined
// requests that arrive together are sent together.
type requests struct {
	http1.RequestParser
	src source
	dst io.Writer

	// startHeadTimer is called when the wait for a head begins, and its result when the wait ends.
	// nil means no timeout.
	startHeadTimer func() (over func() http1.Fault)
	// addPending is called for each request before it is sent. If too many are unanswered, it sends
	// the earlier ones with flush and waits.
	addPending func(r http1.Request, flush func() error) error
	// onHead is called with each head as it is sent. It may be nil.
	onHead func(head []byte)
	// stays reports whether a further request is for the same server. nil: all are.
	stays func(head []byte) bool
	// waitSwitched waits for the response to a request that may switch protocols, and reports
	// whether it did.
	waitSwitched func() bool

	in         []byte // read, but not parsed yet
	buf        []byte // backing array of in
	out        []byte // what has yet to be sent
	headStart  int    // where the last head lies in out
	begun      bool   // the client has sent a head
	incomplete bool   // a request is partly forwarded

	idle atomic.Bool // waiting for the first byte of a request
}

// source supplies the request bytes. read returns at most most bytes, which stay valid until
// release. It may return data together with an error; the next read repeats the error.
type source interface {
	read(most int) ([]byte, error)
	release()
}

// idleBufSize is what a connection may keep between two requests.
const idleBufSize = 4 << 10

// errSwitched ends the request stream after a protocol switch.
var errSwitched = errors.New("another protocol is spoken")

// errRerouted ends the request stream before a request for another service or server. Its head is
// in out.
var errRerouted = errors.New("the next request is for another server")

// run passes requests on, beginning with the one whose head was read first.
func (q *requests) run() error {
	for ev := http1.HeadRead; ; {
		var err error
		switch ev {
		case http1.HeadRead:
			if q.begun && q.stays != nil && !q.stays(q.out[q.headStart:]) {
				return q.holdBack()
			}
			if q.onHead != nil {
				q.onHead(q.out[q.headStart:])
			}
			if q.begun {
				err = q.addPending(q.Request, q.flush)
			}
			q.begun = true
		case http1.BodyFollows:
			err = q.relayBody()
		case http1.RequestEnd:
			if q.incomplete = false; q.Request.MaySwitch() {
				if err = q.flush(); err == nil && q.waitSwitched() {
					return q.sendRemaining()
				}
			}
		}
		if err == nil {
			ev, err = q.advance()
		}
		if err != nil {
			return err
		}
	}
}

// holdBack sends everything before the last head, and keeps that head as a first request.
func (q *requests) holdBack() error {
	head := bytes.Clone(q.out[q.headStart:])
	q.out = q.out[:q.headStart]
	if err := q.flush(); err != nil {
		return err
	}
	q.out, q.headStart, q.begun, q.dst = head, 0, false, nil
	return errRerouted
}

// sendRemaining sends the bytes already read that belong to the new protocol.
func (q *requests) sendRemaining() error {
	q.out, q.in = append(q.out, q.in...), nil
	if err := q.flush(); err != nil {
		return err
	}
	return errSwitched
}

// advance reads until the parser returns an event, and leaves the bytes to send in out. EOF is
// accepted anywhere; a partial head is then dropped.
func (q *requests) advance() (http1.Event, error) {
	var over func() http1.Fault
	for {
		before := len(q.out)
		out, n, ev, f := q.Next(q.out, q.in)
		q.out, q.in = out, q.in[n:]
		var err error
		switch {
		case f != http1.FaultNone:
			err = f
		case ev == http1.HeadRead:
			q.headStart, q.incomplete = before, true
		case ev == http1.NeedsMore:
			// Flush before the timer starts: time that the server takes must not count against the
			// client.
			if err = q.flush(); err == nil && q.BetweenRequests() {
				switch comes := !q.begun || len(q.in) > 0; {
				case comes && over == nil && q.startHeadTimer != nil:
					over = q.startHeadTimer()
				case !comes && over != nil: // it was the first half of an empty line
					if f := over(); f != http1.FaultNone {
						return ev, f
					}
					over = nil
				}
				q.idle.Store(len(q.in) == 0)
			}
			if err == nil {
				err = q.fill()
			}
			if q.idle.Store(false); err == nil {
				continue
			}
		}
		if over != nil {
			if f := over(); f != http1.FaultNone {
				err = f
			}
		}
		return ev, err
	}
}

// relayBody passes on what follows of a body, through a buffer that the connection does not keep.
func (q *requests) relayBody() error {
	if err := q.flush(); err != nil {
		return err
	}
	defer q.src.release()
	for left := q.BodyLeft(); left > 0; {
		data, err := q.src.read(int(min(left, int64(len(netBuffer{})))))
		left -= int64(len(data))
		q.BodyPassed(int64(len(data)))
		if _, unsent := q.dst.Write(data); unsent != nil {
			return writeError{unsent}
		}
		q.src.release()
		if err != nil && left > 0 {
			return err
		}
	}
	return nil
}

// fill reads more.
func (q *requests) fill() error {
	data, err := q.src.read(idleBufSize)
	defer q.src.release()
	if len(q.in) == 0 && cap(q.buf) > idleBufSize {
		q.buf = nil // it was for a large head
	}
	q.buf = append(append(q.buf[:0], q.in...), data...)
	q.in = q.buf
	if len(data) > 0 {
		return nil // an error comes again
	}
	return err
}

// flush sends out, if a server is connected.
func (q *requests) flush() error {
	if len(q.out) == 0 || q.dst == nil {
		return nil
	}
	_, err := q.dst.Write(q.out)
	if q.out = q.out[:0]; cap(q.out) > 2*idleBufSize {
		q.out = nil
	}
	if err != nil {
		return writeError{err}
	}
	return nil
}

// writeError is an error in writing to the server.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }
