package health

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Most checks are a connect or an HTTP request, once a second for many servers. A goroutine for each,
// with its descriptor in the runtime's poller, would take twice the processor time of the connections
// themselves. So the monitor's goroutine makes these checks on non-blocking sockets: it starts the
// checks that are due and polls them on its next pass.

// polledChecks are the polled checks in progress.
type polledChecks[K comparable] struct {
	all   []*polledCheck[K]
	polls []unix.PollFd
	rest  *bufio.Reader
}

type polledCheck[K comparable] struct {
	*watch[K]
	*exchange
}

// exchange is a request and its answer, as far as they have come.
type exchange struct {
	*Socket
	http      *httpRequest // nil: a connect is all
	connected bool
	out, in   []byte
	end       error // why reading has ended
}

// any reports whether a check is under way.
func (p *polledChecks[K]) any() bool { return len(p.all) > 0 }

func (p *polledChecks[K]) close() {
	for _, c := range p.all {
		c.Close()
	}
	p.all = nil
}

// startPolled starts a check as a polled one if it can, and reports whether it has handled it.
func (m *Monitor[K]) startPolled(w *watch[K]) bool {
	x, err := w.now.Check.begin(w.now.Server)
	switch {
	case err != nil:
		m.finishCheck(w, err)
		m.wake.Send()
		return true
	case x == nil:
		return false
	}
	m.polled.all = append(m.polled.all, &polledCheck[K]{w, x})
	return true
}

// begin connects, and sends what it can. It returns nil if the check is of another kind, or Dial
// has to connect.
func (c *Check) begin(s *Server) (*exchange, error) {
	x := &exchange{}
	switch t := c.talk.(type) {
	case tcp:
	case httpRequest:
		x.http = &t
	default:
		return nil, nil
	}
	if s.Open == nil || (x.http != nil && x.http.tls) {
		return nil, nil
	}
	socket, err := s.Open(x.http != nil)
	if socket == nil {
		return nil, explain(err, nil, 0)
	}
	x.Socket = socket
	x.out = socket.First
	if x.http != nil {
		x.out = append(x.out[:len(x.out):len(x.out)], x.http.request(s)...)
	}
	if len(x.out) > 0 {
		x.send()
	}
	return x, nil
}

// advancePolled advances the polled checks, and finishes each check that is answered or has timed out.
func (m *Monitor[K]) advancePolled() {
	p := &m.polled
	if len(p.all) == 0 {
		return
	}
	p.polls = p.polls[:0]
	for _, c := range p.all {
		events := int16(unix.POLLIN)
		if !c.connected || len(c.out) > 0 {
			events = unix.POLLOUT
		}
		p.polls = append(p.polls, unix.PollFd{Fd: int32(c.FD), Events: events})
	}
	_, _ = unix.Poll(p.polls, 0)
	now, left := time.Now(), p.all[:0]
	if p.rest == nil {
		p.rest = bufio.NewReader(nil)
	}
	for i, c := range p.all {
		took := now.Sub(c.began)
		done, err := false, error(nil)
		if p.polls[i].Revents != 0 {
			done, err = c.proceed(p.rest, took)
		}
		if !done && took >= c.now.Timeout {
			done, err = true, c.timeoutError(p.rest, c.now.Timeout)
		}
		if !done {
			left = append(left, c)
			continue
		}
		c.finish(err)
		m.finishCheck(c.watch, err)
	}
	clear(p.all[len(left):])
	p.all = left
}

// finishCheck evaluates and reports a result. Reporting a change of status may block, so that gets
// its own goroutine.
func (m *Monitor[K]) finishCheck(w *watch[K], err error) {
	r, counts := m.evaluate(w, err)
	if counts && r.Changed {
		m.checks.Go(func() {
			m.report(w.key, r)
			m.reschedule(w)
			m.wake.Send()
		})
		return
	}
	if counts {
		m.report(w.key, r)
	}
	m.reschedule(w)
}

// finish closes the socket of a check with result err, and calls Tried.
func (x *exchange) finish(err error) {
	x.Close()
	if x.connected {
		err = nil
	}
	if x.Tried != nil {
		x.Tried(err)
	}
}

// proceed does what it can without blocking.
func (x *exchange) proceed(r *bufio.Reader, took time.Duration) (done bool, err error) {
	if !x.connected {
		if x.end != nil {
			return true, explain(x.end, nil, took)
		}
		code, err := unix.GetsockoptInt(x.FD, unix.SOL_SOCKET, unix.SO_ERROR)
		if err == nil && code != 0 {
			err = unix.Errno(code)
		}
		if err != nil && !errors.Is(err, unix.ECONNRESET) && !errors.Is(err, unix.EPIPE) {
			return true, explain(err, nil, took)
		}
		x.connected = true
		if err != nil {
			x.receive() // a server that does not wait for the request may have answered before its reset
			x.end = err
		}
	}
	if len(x.out) > 0 {
		x.send()
	}
	switch {
	case x.http == nil:
		return len(x.out) == 0, nil
	case x.end == nil:
		x.receive()
	}
	if len(x.in) == 0 && x.end == nil {
		return false, nil
	}
	return x.evaluate(r, took)
}

// send writes as much as the socket takes. If the server has closed, its answer is still read.
func (x *exchange) send() {
	n, err := unix.Write(x.FD, x.out)
	switch {
	case err == nil:
		x.connected, x.out = true, x.out[n:]
	case errors.Is(err, unix.EAGAIN), errors.Is(err, unix.EINTR):
	case x.connected || errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET):
		x.connected = true
		x.out = nil
	default:
		x.end = err // of the connect
		x.out = nil
	}
}

// receive reads what there is.
func (x *exchange) receive() {
	for len(x.in) < maxAnswer {
		if cap(x.in)-len(x.in) < 512 {
			x.in = append(make([]byte, 0, max(1024, 2*cap(x.in))), x.in...)
		}
		room := x.in[len(x.in):min(cap(x.in), maxAnswer)]
		n, err := unix.Read(x.FD, room)
		switch {
		case errors.Is(err, unix.EINTR):
			continue
		case errors.Is(err, unix.EAGAIN):
			return
		case err != nil:
			x.end = err
			return
		case n == 0:
			x.end = io.EOF
			return
		}
		x.in = x.in[:len(x.in)+n]
		if n < len(room) {
			return // the end of the stream, if it is there, is seen when it is needed
		}
	}
}

// evaluate parses what was received so far. done is false if more is needed.
func (x *exchange) evaluate(r *bufio.Reader, took time.Duration) (done bool, err error) {
	for {
		past := &replay{left: x.in, end: x.end}
		c := &conn{Conn: past}
		r.Reset(c)
		err = x.http.evaluate(c, r)
		if !past.short {
			return true, explain(err, c, took)
		}
		before := len(x.in)
		x.receive()
		if len(x.in) == before && x.end == nil {
			return false, nil
		}
	}
}

// timeoutError reports what was missing when the time was over.
func (x *exchange) timeoutError(r *bufio.Reader, took time.Duration) error {
	if !x.connected {
		return explain(context.DeadlineExceeded, nil, took)
	}
	if x.http == nil {
		return nil
	}
	x.end = os.ErrDeadlineExceeded
	_, err := x.evaluate(r, took)
	return err
}

// replay is a connection that returns the bytes received so far.
type replay struct {
	net.Conn // nil: only Read is used
	left     []byte
	end      error
	short    bool // more was wanted
}

func (p *replay) Read(b []byte) (int, error) {
	if len(p.left) == 0 {
		if p.end == nil {
			p.short = true
			return 0, io.ErrNoProgress
		}
		return 0, p.end
	}
	n := copy(b, p.left)
	p.left = p.left[n:]
	return n, nil
}
