package proxy

import (
	"bytes"
	"errors"
	"io"
	"sync/atomic"

	"pen/proxy/internal/http1"
)

// requests is the way of a client's requests: each head is rewritten, and bodies
// pass as they are. Requests of a client that does not wait for answers go out
// together, as they have come.
type requests struct {
	http1.RequestParser
	src source
	dst io.Writer

	// startHeadTimer is called when a head is waited for, and what it returns when that is over.
	// nil: there is no hurry.
	startHeadTimer func() (over func() http1.Fault)
	// addPending is told of each request before it goes out. It waits while too many are
	// not answered, after those before it have gone out with flush.
	addPending func(r http1.Request, flush func() error) error
	// onHead is told of each head as it goes out. nil: nobody is.
	onHead func(head []byte)
	// stays reports whether a further request is for the same server. nil: all are.
	stays func(head []byte) bool
	// waitSwitched waits for the answer to a request that offers another protocol, and tells
	// whether that is spoken now.
	waitSwitched func() bool

	in         []byte // what was read and has yet to be looked at
	buf        []byte // where it lies
	out        []byte // what has yet to be sent
	headStart  int    // where the last head lies in out
	begun      bool   // the client has sent a head
	incomplete bool   // a request is on its way, and its end is not

	idle atomic.Bool // waits for a request of which nothing has come
}

// source is where requests come from. What read gives, which is no more than most bytes,
// is good until release. There may be some beside an error, which comes again.
type source interface {
	read(most int) ([]byte, error)
	release()
}

// idleBufSize is what a connection may keep between two requests.
const idleBufSize = 4 << 10

// errSwitched ends the requests of a connection that carries something else now.
var errSwitched = errors.New("another protocol is spoken")

// errRerouted ends them before one that is not for this server. Its head is in out.
var errRerouted = errors.New("the next request is for another service")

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

// holdBack sends what came before the last head, and makes that the first one.
func (q *requests) holdBack() error {
	head := bytes.Clone(q.out[q.headStart:])
	q.out = q.out[:q.headStart]
	if err := q.flush(); err != nil {
		return err
	}
	q.out, q.headStart, q.begun, q.dst = head, 0, false, nil
	return errRerouted
}

// sendRemaining sends what was read already of another protocol.
func (q *requests) sendRemaining() error {
	q.out, q.in = append(q.out, q.in...), nil
	if err := q.flush(); err != nil {
		return err
	}
	return errSwitched
}

// advance reads until there is something to do. What there is to send by then lies in out. An end
// of the stream is one wherever it comes: what there is of a head then goes nowhere.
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
			// First what came before it: the time that a server takes for that is not the client's.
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

// flush sends what there is to send, if there is somebody to send it to.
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

// writeError is an error of the server's side.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }
