package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/rawconn"
)

// idleBufSize is what a connection may keep between two requests.
const idleBufSize = 4 << 10

// Why the relay of requests has stopped, besides an error of the client's connection or a Fault.
var (
	errSwitched = errors.New("another protocol is spoken")
	errRerouted = errors.New("the next request is for another server")
	errLeaving  = errors.New("the relay is leaving its server")
)

// writeError is an error in writing to the server.
type writeError struct{ error }

func (e writeError) Unwrap() error { return e.error }

// relay forwards requests and responses, or raw bytes after a protocol switch. It returns when both
// streams have ended, or when the client has no more use for this server: see leaving.
func (h *httpConn) relay() {
	var other sync.WaitGroup
	other.Go(h.relayResponses)
	switch err := h.relayRequests(); {
	case errors.Is(err, errSwitched):
		h.pump(clientSide)
	case errors.Is(err, errRerouted):
		h.awaitAnswers()
	case !errors.Is(err, errLeaving):
		h.endRequests(err)
	}
	other.Wait()
	h.xmu.Lock()
	defer h.xmu.Unlock()
	h.timeResponse(false)
}

// leave ends both directions of the relay, without closing anything. The caller holds xmu.
func (h *httpConn) leave(why Cause) {
	if h.leaving != causeUnset {
		return
	}
	h.leaving = why
	h.changed.Broadcast()
	h.mu.Lock()
	defer h.mu.Unlock()
	for side := range h.conns {
		if conn := h.rawSide(side); conn != nil {
			_ = conn.SetReadDeadline(expiredDeadline)
		}
	}
	if h.stream != nil || why == ResponseTimeout { // its server may not be reading the request
		_ = h.rawSide(serverSide).SetWriteDeadline(expiredDeadline)
	}
}

// noteProgress is called, with xmu held, when the Exchange may have a new Step.
func (h *httpConn) noteProgress() {
	h.changed.Broadcast()
	switch {
	case h.writing || h.requestsEnded:
	case h.stream != nil && h.stream.ended() && (!h.InRequest() || !h.wantsRestOfRequest()):
		h.leave(Answered)
	case h.Step() != http1.Release:
	case h.Rerouted():
		h.leave(Rerouted)
	default:
		h.leave(Answered)
	}
}

// relayRequests forwards requests, beginning with h.out, and returns why it has stopped.
func (h *httpConn) relayRequests() error {
	for {
		if err := h.flush(); err != nil {
			return err
		}
		h.xmu.Lock()
		for len(h.in) > 0 && h.holdsInput() {
			h.changed.Wait()
		}
		h.noteProgress()
		step, rerouted, left, leaving := h.Step(), h.Rerouted(), h.RequestBodyLeft(), h.leaving != causeUnset
		parses := step == http1.Relay && !leaving && len(h.in) > 0 && !h.starved
		if parses {
			h.parse()
		}
		h.xmu.Unlock()
		var err error
		switch {
		case leaving:
			return errLeaving
		case parses:
			h.reportHeads()
		case step == http1.Refuse:
			return h.Fault()
		case step == http1.Tunnel:
			h.out, h.in = append(h.out, h.in...), nil
			return cmp.Or(h.flush(), errSwitched)
		case rerouted:
			return errRerouted
		case left > 0 && len(h.in) == 0:
			err = h.relayBody(left)
		default:
			err = h.fill(step == http1.Relay && len(h.in) > 0 && !h.InRequest())
		}
		if err != nil && (!timedOut(err) || !h.isLeaving()) {
			return err
		}
	}
}

// holdsInput reports whether the client's next bytes must wait for a response. The caller holds xmu.
func (h *httpConn) holdsInput() bool {
	return (h.Step() == http1.Wait || h.writingLast()) && !h.Rerouted() && h.leaving == causeUnset
}

// writingLast reports whether the relay leaves its server as soon as the present write to the client
// returns. The caller holds xmu.
func (h *httpConn) writingLast() bool { return h.writing && h.Step() == http1.Release }

func (h *httpConn) isLeaving() bool {
	h.xmu.Lock()
	defer h.xmu.Unlock()
	return h.leaving != causeUnset
}

// parse passes the client's input to the Exchange. The caller holds xmu.
func (h *httpConn) parse() {
	out, n, held := h.FromClient(h.out, h.in, func(head []byte) bool {
		stays := h.stays(h.frontend, h.server, h.engine.opts.Clock.At(time.Now()))
		if stays {
			h.heads = append(h.heads, head)
		}
		return stays
	})
	h.out, h.in, h.starved = out, h.in[n:], !held
	h.hasInput = len(h.in) > 0
	if n > 0 || len(h.in) == 0 {
		h.headDone()
	}
}

// reportHeads passes the heads that parse has accepted to the OnRequest hook, without a lock.
func (h *httpConn) reportHeads() {
	for _, head := range h.heads {
		h.reportRequest(head)
	}
	clear(h.heads)
	h.heads = h.heads[:0]
}

// fill reads more from the client. forHead says that a head has begun, which must not take long.
// The timer starts only now, when the server has all that came before.
func (h *httpConn) fill(forHead bool) error {
	if forHead && h.slow == nil {
		h.limitHeadTime()
	}
	data, err := h.readClient(idleBufSize)
	defer h.reader.release()
	if len(h.in) == 0 && cap(h.buf) > idleBufSize {
		h.buf = nil // it was for a large head
	}
	if len(data) == 0 {
		return err
	}
	h.buf = append(append(h.buf[:0], h.in...), data...)
	h.xmu.Lock()
	h.in, h.starved, h.hasInput = h.buf, false, true
	h.xmu.Unlock()
	return nil // an error comes again
}

// readClient reads at most limit bytes, which are valid until the reader is released.
func (h *httpConn) readClient(limit int) ([]byte, error) {
	if h.loadFlag(&h.readClosed[clientSide]) { // the deadline that signaled this may have been cleared
		return nil, os.ErrDeadlineExceeded
	}
	h.reader.limit = limit
	data, err := h.reader.read()
	if len(data) > 0 { // a read that leave has ended is no traffic, see serverClose
		h.read[clientSide].Add(uint64(len(data)))
		h.touch()
	}
	return data, err
}

// limitHeadTime starts the timeout for a request head and adds the client to the slowClients.
func (h *httpConn) limitHeadTime() {
	c, f := h.netConn, h.frontend
	h.slow = f.readingHead.add(func() {
		f.countFault(http1.FaultTooManySlow, c.client)
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	_ = h.conns[clientSide].SetReadDeadline(time.Now().Add(h.engine.headTime))
}

// headDone undoes limitHeadTime.
func (h *httpConn) headDone() {
	if h.slow != nil {
		h.frontend.readingHead.remove(h.slow)
		h.slow = nil
		_ = h.conns[clientSide].SetReadDeadline(time.Time{})
	}
}

// relayBody passes on one read of a body, through a buffer that the connection does not keep.
func (h *httpConn) relayBody(left int64) error {
	data, err := h.readClient(int(min(left, int64(len(netBuffer{})))))
	defer h.reader.release()
	if len(data) == 0 {
		return err
	}
	return h.writeRequest(data, true) // an error of the read comes again
}

// flush sends out to the server.
func (h *httpConn) flush() error {
	if len(h.out) == 0 {
		return nil
	}
	err := h.writeRequest(h.out, false)
	if h.out = h.out[:0]; cap(h.out) > 2*idleBufSize {
		h.out = nil
	}
	return err
}

// awaitAnswers waits until the client can leave its server for a request to another. If it cannot,
// the client's connection ends too, and the client retries that request. After the client's EOF it
// waits for at most the head timeout: a hanging server must get that EOF.
func (h *httpConn) awaitAnswers() {
	left, stop := rawconn.WatchEnd(h.raw)
	waiting, answered := context.WithCancel(context.Background())
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-waiting.Done():
		case <-left:
			if wait.Sleep(waiting, h.engine.headTime) {
				h.giveUp()
			}
		}
	})
	h.xmu.Lock()
	for h.leaving == causeUnset && h.Tracked() {
		h.changed.Wait()
	}
	stays := h.leaving == causeUnset
	h.requestsEnded = stays
	h.xmu.Unlock()
	answered()
	watch.Wait()
	if stop(); stays {
		h.streamEnded(clientSide)
	}
}

// giveUp stops waiting for the responses that are due.
func (h *httpConn) giveUp() {
	h.xmu.Lock()
	defer h.xmu.Unlock()
	h.GiveUp()
	h.changed.Broadcast()
}

// relayResponses forwards responses until they end, or the relay leaves the server.
func (h *httpConn) relayResponses() {
	in := newConnReader(h.conns[serverSide], false)
	defer in.release()
	for {
		data, err := in.read()
		step := http1.Relay
		if len(data) > 0 {
			var failed error
			if step, failed = h.writeResponse(data, err); failed != nil {
				h.responseFailed(failed)
				return // relayRequests delivers the client's remaining data
			}
		}
		switch in.release(); {
		case err != nil:
			h.responsesEnded(err)
			return
		case step == http1.Tunnel:
			h.pump(serverSide)
			return
		}
	}
}

// editBuffers hold edited responses while they are written.
var editBuffers = sync.Pool{New: func() any { return new([]byte) }}

// writeResponse writes bytes from the server to the client, and returns the next step. after is the
// error that was read with them.
func (h *httpConn) writeResponse(data []byte, after error) (http1.Step, error) {
	h.read[serverSide].Add(uint64(len(data)))
	h.onServerData(h.touch())
	scratch := editBuffers.Get().(*[]byte)
	defer editBuffers.Put(scratch)
	h.xmu.Lock()
	if h.leaving == ResponseTimeout { // the response has crossed the timer
		h.xmu.Unlock()
		return http1.Relay, nil
	}
	data = h.fromServer(scratch, data, h.server, h.engine.movedAway.Load())
	awaited := h.ResponseTimeout() > 0
	h.writing, h.serverErr = true, after
	h.xmu.Unlock()
	n, err := writeTo(h.conns[clientSide], data)
	h.sent.Add(uint64(n))
	h.touch()
	h.xmu.Lock()
	defer h.xmu.Unlock()
	if !awaited && !h.responseTimer.due.IsZero() { // a further response could not be read during this write
		h.timeResponse(true)
	}
	if h.writing = false; err == nil {
		h.noteProgress()
	}
	return h.Step(), err
}

// responseFailed handles an error in writing to the client.
func (h *httpConn) responseFailed(err error) {
	h.xmu.Lock()
	if bad, ok := errors.AsType[badResponseError](err); ok {
		h.serverErr = bad
		h.leave(BadResponse)
		h.xmu.Unlock()
		resetConn(h.conns[serverSide]) // it may not read the rest of the request
		return
	}
	h.GiveUp()
	h.ServerEnded()
	h.changed.Broadcast()
	h.xmu.Unlock()
	h.markBroken(clientSide)
}

// responsesEnded handles the error or EOF that has ended reading from the server.
func (h *httpConn) responsesEnded(err error) {
	h.xmu.Lock()
	if h.leaving != causeUnset {
		if !timedOut(err) {
			h.serverErr = err
		}
		h.xmu.Unlock()
		return
	}
	recovers := !timedOut(err) && !h.requestsEnded && (h.stream != nil || h.repeat != nil && !h.Answered())
	if h.serverErr = err; recovers && errors.Is(err, io.EOF) {
		h.leave(ServerClosed)
	} else if recovers {
		h.leave(ServerReset)
	} else {
		if h.ServerEnded(); errors.Is(err, io.EOF) && !h.requestsEnded {
			h.serverClosed()
		}
		h.changed.Broadcast()
	}
	cutOff := h.cutOff
	h.xmu.Unlock()
	if !recovers && !cutOff {
		h.readStopped(serverSide, err)
	}
}
