package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// httpConn is a client connection that is parsed as HTTP/1 requests and responses.
type httpConn struct {
	*netConn            // changes with the service
	entry     *frontend // the service that accepted the client
	from      requester
	requests  requests
	responses *pendingResponses
}

func (c *netConn) newHTTPConn(entry *frontend, mode state.Forwarded) *httpConn {
	h := &httpConn{entry: entry, from: c.requester(entry)}
	h.requests.Rewriter = http1.Rewriter{Mode: mode, Client: c.client, Secure: h.from.secure}
	h.requests.startHeadTimer = h.limitHeadTime
	h.requests.stays = h.stays
	h.attach(c)
	return h
}

// attach makes c the connection that carries the following requests.
func (h *httpConn) attach(c *netConn) {
	q, responses := &h.requests, newPendingResponses()
	h.netConn, h.responses = c, responses
	q.src = countingReader{newConnReader(c.conns[clientSide], false), c}
	q.addPending, q.waitSwitched, q.onHead = responses.add, responses.waitAll, c.reportRequest
	c.mu.Lock()
	c.betweenMessages = func() bool { return q.idle.Load() && responses.pendingExactly(0) }
	c.leaveIdleServer = func() {
		if responses.resetIfIdle(&q.idle) {
			c.dropServer()
		}
	}
	c.mu.Unlock()
}

// serve serves the client until the connection ends.
func (h *httpConn) serve(ctx context.Context) {
	if !h.readFirstHead() || !h.findServer(ctx) {
		h.release()
		return
	}
	h.engine.work.Go(func() { // a fresh goroutine, without the stack that the handshake has grown
		for rerouted := h.relay(); rerouted && h.findServer(ctx); {
			rerouted = h.relay()
		}
		if h.answeredEarly() {
			h.lingerAfterAnswer()
		}
		h.release()
	})
}

// findServer connects to a server for the buffered request head, and reports whether it did. If
// not, it has sent the client a response where that is possible.
func (h *httpConn) findServer(ctx context.Context) bool {
	d := h.entry.dispatch(h.from, h.requests.out)
	if d.service == nil {
		h.setCause(d.cause)
		h.sendLastResponse(h.ownResponse(ctx, h.entry, d), h.requests.Request)
		return false
	}
	next, why := h.moveTo(d.service)
	if why != causeUnset {
		h.setCause(why)
		h.sendLastResponse(d.service.refusalResponse(h.entry, why), h.requests.Request)
		return false
	}
	if next != h.netConn {
		h.attach(next)
		next.requestPending.Store(true)
	}
	_ = h.responses.add(h.requests.Request, nil) // the first one does not wait
	if h.selectServer(ctx) {
		return true
	}
	if h.frontend.explainsRefusal(h.entry, &h.selection) && !h.loadFlag(&h.closed) {
		h.sendLastResponse(h.frontend.refusalResponse(h.entry, causeOfSelection(&h.selection)), h.requests.Request)
	}
	return false
}

// ownResponse counts a request that pen answers itself, and returns the response.
func (c *netConn) ownResponse(ctx context.Context, entry *frontend, d destination) *http1.Response {
	if entry.countAnswer(d.cause, c.client); d.response != nil {
		return d.response
	}
	return c.engine.challenges.answer(ctx, entry, c.client, d.challenge)
}

// countingReader reads from the client and counts.
type countingReader struct {
	*connReader
	c *netConn
}

func (c countingReader) read(limit int) ([]byte, error) {
	c.limit = limit
	if c.c.loadFlag(&c.c.readClosed[clientSide]) { // the deadline that signaled this may have been cleared
		return nil, os.ErrDeadlineExceeded
	}
	data, err := c.connReader.read()
	c.c.read[clientSide].Add(uint64(len(data)))
	c.c.touch()
	return data, err
}

// limitHeadTime starts the timeout for a request head and adds the client to the slowClients.
// Calling over undoes both.
func (h *httpConn) limitHeadTime() (over func() http1.Fault) {
	c, f := h.netConn, h.frontend
	el := f.readingHead.add(func() {
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	_ = h.conns[clientSide].SetReadDeadline(time.Now().Add(h.engine.headTime))
	return func() http1.Fault {
		if f.readingHead.remove(el) {
			return http1.FaultTooManySlow
		}
		_ = h.conns[clientSide].SetReadDeadline(time.Time{})
		return http1.FaultNone
	}
}

// readFirstHead reads the first request head and reports whether it is valid. No server is
// contacted before that.
func (h *httpConn) readFirstHead() bool {
	if _, err := h.requests.advance(); err != nil {
		h.frontend.logHint(expectsHTTP, h.client, httpHint(err, h.requests.in))
		h.endRequests(err)
		return false
	}
	h.frontend.protocolHints[expectsHTTP].markValid()
	return true
}

// relay forwards requests and responses, or raw bytes after a protocol switch, until both streams
// have ended. It reports whether it left the server for a request to another service or server.
func (h *httpConn) relay() (rerouted bool) {
	var other sync.WaitGroup
	h.requests.dst = h.conns[serverSide]
	var switched bool
	other.Go(func() {
		switch err := h.requests.run(); {
		case errors.Is(err, errSwitched):
			switched = true
		case errors.Is(err, errRerouted):
			rerouted = h.leaveServer()
		default:
			h.endRequests(err)
		}
	})
	h.relayResponses()
	other.Wait()
	if switched {
		h.netConn.relay()
	}
	if rerouted && h.loadFlag(&h.endForwarded[clientSide]) { // the server closed first
		h.streamEnded(clientSide)
		return false
	}
	return rerouted && h.responses.pendingExactly(0) && !h.loadFlag(&h.flushing)
}

// leaveServer closes the server side once all requests are answered, and reports whether it did. If
// not, the client's connection ends too, and the client retries its unanswered requests.
func (h *httpConn) leaveServer() bool {
	if !h.responses.pendingExactly(0) && !h.awaitAnswers() {
		h.streamEnded(clientSide)
		return false
	}
	h.responses.markReset()
	h.closeWrite(serverSide)
	withoutTLS(h.conns[serverSide]).Close()
	return true
}

// awaitAnswers waits for all pending responses and reports whether they came. After the client's
// EOF it waits for at most the head timeout: a hanging server must get that EOF.
func (h *httpConn) awaitAnswers() bool {
	left, stop := rawconn.WatchEnd(h.raw)
	defer stop()
	waiting, answered := context.WithCancel(context.Background())
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case <-waiting.Done():
		case <-left:
			if wait.Sleep(waiting, h.engine.headTime) {
				h.responses.GiveUp()
			}
		}
	})
	h.responses.wait(0)
	answered()
	watch.Wait()
	return h.responses.pendingExactly(0)
}

// endRequests handles the error that ended the client's request stream.
func (h *httpConn) endRequests(err error) {
	_, unsent := errors.AsType[writeError](err)
	f, faulty := errors.AsType[http1.Fault](err)
	switch {
	case unsent:
		h.markBroken(serverSide)
		// relayResponses delivers what the server has sent, and then ends, as the server is gone.
	case faulty:
		h.rejectRequest(f)
	case h.loadFlag(&h.readClosed[clientSide]): // pen stopped reading on purpose
	case timedOut(err):
		h.rejectRequest(http1.FaultTime)
	case h.requests.flush() != nil:
		h.markBroken(serverSide)
	default:
		h.readStopped(clientSide, err)
	}
}

// rejectRequest ends a client's connection because of a fault. The client gets an error response if
// that cannot be mistaken for the response to another request.
func (h *httpConn) rejectRequest(f http1.Fault) {
	h.frontend.countFault(f, h.client)
	h.setCause(causeOfFault(f))
	h.engine.debugConn("request refused", h.frontend, h.number, h.client, slog.String("reason", f.String()))
	if f == http1.FaultTime && len(h.requests.in) == 0 {
		h.close() // nothing was sent: a browser's preconnect
		return
	}
	response := f.ErrorResponse()
	if response == nil || h.requests.flush() != nil || !h.waitResponses() {
		h.reset()
		return
	}
	h.sendLastResponse(response, http1.Request{})
}

// sendLastResponse answers a request, and closes the connection.
func (c *netConn) sendLastResponse(response *http1.Response, to http1.Request) {
	client := c.conns[clientSide]
	_ = client.SetDeadline(time.Now().Add(lingerTimeout))
	head, body := response.Wire(to)
	n, err := io.WriteString(client, head+body)
	c.sent.Add(uint64(n))
	if err == nil {
		if half, ok := client.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		c.discardRequests()
	}
	c.close()
}

// waitResponses waits for the responses to all complete requests, and reports whether they have
// certainly arrived. A server that has received a partial request is reset, so that it does not
// treat the request as complete.
func (h *httpConn) waitResponses() bool {
	late := time.AfterFunc(responseTimeout, h.responses.GiveUp)
	defer late.Stop()
	if !h.requests.incomplete {
		h.responses.wait(0)
		return h.responses.pendingExactly(0)
	}
	h.responses.wait(1)
	h.responses.markReset()
	h.mu.Lock()
	resetConn(h.conns[serverSide])
	h.mu.Unlock()
	h.responses.wait(0) // until relayResponses has ended
	return h.responses.pendingExactly(1)
}

// relayResponses forwards responses until they end or the protocol is switched.
func (h *httpConn) relayResponses() {
	follow := http1.ResponseParser{Pending: h.responses}
	defer func() { h.responses.end(follow.BetweenResponses()) }()
	c := newConnReader(h.conns[serverSide], false)
	defer c.release()
	for {
		data, err := c.read()
		if len(data) > 0 && !h.writeResponse(data) {
			h.markBroken(clientSide)
			return // requests.run delivers the client's remaining data
		}
		// Parse after the write: a goroutine that waits for this response may then write to the
		// client.
		if follow.Parse(data) {
			return
		}
		c.release()
		if err != nil {
			if !h.responses.wasReset() {
				h.readStopped(serverSide, err)
			}
			return
		}
	}
}

// writeResponse writes response bytes to the client, and reports whether that succeeded.
func (h *httpConn) writeResponse(data []byte) bool {
	h.read[serverSide].Add(uint64(len(data)))
	h.onServerData(h.touch())
	n, err := writeTo(h.conns[clientSide], data)
	h.sent.Add(uint64(n))
	h.touch()
	return err == nil
}
