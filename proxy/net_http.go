package proxy

import (
	"bytes"
	"container/list"
	"context"
	"errors"
	"sync"
	"syscall"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/http1"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// httpConn is an HTTP/1 client, or a stream of an HTTP/2 client, on goroutines. It has one netConn
// for each server that it uses. Its goroutine finds the servers and relays the requests; a second
// one relays the responses.
type httpConn struct {
	*netConn
	stream *netStream // nil: an HTTP/1 client

	reader  *connReader // of the client
	buf     []byte      // backing array of in
	out     []byte      // what has yet to be sent to the server
	heads   [][]byte    // those in out that the OnRequest hook has yet to see
	repeat  []byte      // a copy of the request, see mayRepeat
	slow    *list.Element
	starved bool // in is incomplete

	xmu sync.Mutex // guards the rest while the relay runs
	httpExchange
	changed       sync.Cond
	in            []byte // read from the client, and not parsed yet
	hasInput      bool   // in is not empty
	writing       bool   // a response that the Exchange has seen is still being written
	requestsEnded bool   // the relay of requests has ended for good
	cutOff        bool   // pen has closed the server's connection
	unsent        bool   // the server may lack a part of what the Exchange has passed
	leaving       Cause  // why the relay ends although the client may stay; causeUnset: it does not
	responseTimer responseTimer
	serverErr     error // that has ended the server's connection
}

func (c *netConn) newHTTPConn(from requester, mode state.Forwarded) *httpConn {
	h := &httpConn{reader: newConnReader(c.conns[clientSide], false)}
	h.init(c.frontend, from, mode)
	h.trace(&c.engine.netMeter, h, c.number, c.accessInfo.port)
	h.changed.L = &h.xmu
	h.attach(c)
	return h
}

func (h *httpConn) servedBy() (*frontend, *backend.Server) { return h.frontend, h.server }

// release ends the open requests, and then the connection.
func (h *httpConn) release() {
	h.endTraces(h.cause())
	h.netConn.release()
}

// attach makes c the connection that carries the following requests.
func (h *httpConn) attach(c *netConn) {
	h.xmu.Lock()
	h.netConn = c
	h.xmu.Unlock()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.betweenMessages = func() bool {
		h.xmu.Lock()
		defer h.xmu.Unlock()
		return h.Quiet() && !h.hasInput && !h.writing
	}
	c.leaveIdleServer = func() {
		h.xmu.Lock()
		defer h.xmu.Unlock()
		if h.netConn == c && h.ServerIdle() && !h.hasInput && !h.writing && !h.requestsEnded {
			h.leave(Rerouted)
		}
	}
}

// serve serves an HTTP/1 client until the connection ends.
func (h *httpConn) serve(ctx context.Context) {
	err := h.readHead(true)
	if errors.Is(err, http1.FaultVersion) && h.beginsHTTP2(h.buf) {
		h.frontend.protocolHints[expectsHTTP].markValid()
		h.onFreshStack(func() { h.serveHTTP2(ctx, h.from, h.frontend.settings.Load().HTTP.Forwarded, h.buf) })
		return
	}
	if err != nil {
		h.frontend.logHint(expectsHTTP, h.client, httpHint(err, h.buf))
		h.endRequests(err)
		h.release()
		return
	}
	h.frontend.protocolHints[expectsHTTP].markValid()
	if !h.findServer(ctx) {
		h.release()
		return
	}
	h.engine.work.Go(func() { // a fresh goroutine, without the stack that the handshake has grown
		for h.useServer(ctx) && h.awaitRequest() && h.findServer(ctx) {
		}
		h.release()
	})
}

// readHead reads until there is a request for a server. first says that the client has sent none
// before, so that its time runs already.
func (h *httpConn) readHead(first bool) error {
	defer h.headDone()
	for {
		h.xmu.Lock()
		if len(h.in) > 0 {
			out, n, held := h.FromClient(h.out[:0], h.in, nil)
			h.out, h.in, h.starved = out, h.in[n:], !held
		}
		h.hasInput = len(h.in) > 0
		begun, fault := h.Begun(), h.Fault()
		h.xmu.Unlock()
		switch {
		case begun:
			return nil
		case fault != http1.FaultNone:
			return fault
		case !first && len(h.in) == 0:
			h.headDone() // it may have been an empty line
			h.beginServerless()
		}
		if err := h.fill(h.stream == nil && (first || len(h.in) > 0)); err != nil {
			return err
		}
		if h.loadFlag(&h.serverless) {
			h.endServerless()
		}
	}
}

// awaitRequest reads the next request of a client that has left its server, and reports whether
// there is one.
func (h *httpConn) awaitRequest() bool {
	err := h.readHead(false)
	if err != nil {
		h.endRequests(err)
	}
	return err == nil
}

// findServer routes the request in out and connects to a server, and reports whether it did. If not,
// it has sent the client a response where that is possible.
func (h *httpConn) findServer(ctx context.Context) bool {
	d := h.plan.destination
	if d.service == nil {
		h.sendLastResponse(h.ownResponse(ctx, h.entry, d), h.Request())
		return false
	}
	if h.stream != nil {
		return h.stream.findServer(ctx, h, d.service)
	}
	if why := h.changeService(d.service); why != causeUnset {
		h.refuse(d.service, why)
		return false
	}
	return h.connectFor(ctx, false)
}

// changeService gives h a netConn without a server in service to, or returns why not.
func (h *httpConn) changeService(to *frontend) Cause {
	next, why := h.moveTo(to)
	if why == causeUnset && next != h.netConn {
		h.attach(next)
	}
	return why
}

// connectFor gets the request in out a connection to a server: an idle one, unless it is repeated.
func (h *httpConn) connectFor(ctx context.Context, repeated bool) bool {
	h.requestPending.Store(true)
	if !repeated {
		h.xmu.Lock()
		h.out = h.prepare(h.frontend, h.out)
		h.xmu.Unlock()
	}
	if h.reused, h.repeat = false, nil; h.connectOrReuse(ctx, !repeated) {
		if !repeated {
			h.reportRequest(h.FirstHead(h.out))
		}
		if h.mayRepeat() {
			h.repeat = bytes.Clone(h.out)
		}
		return true
	}
	if h.explainsRefusal(h.frontend, &h.selection) && ctx.Err() == nil {
		h.refuse(h.frontend, causeOfSelection(&h.selection))
	}
	return false
}

// useServer relays until the client's connection ends or leaves its server. It reports whether the
// client may send a further request.
func (h *httpConn) useServer(ctx context.Context) bool {
	for h.relay(); h.leaving != causeUnset && !h.loadFlag(&h.flushing) && ctx.Err() == nil; h.relay() {
		_ = h.raw.SetReadDeadline(time.Time{})
		if h.leaving == Answered || h.leaving == Rerouted {
			return h.releaseServer()
		}
		if h.leaving == ResponseTimeout {
			h.answerLate()
			return false
		}
		if !h.recoverRequest(ctx) {
			return false
		}
	}
	if h.answeredEarly() {
		h.lingerAfterAnswer()
	}
	return false
}

// releaseServer parts the client from a server that has answered everything. It reports whether the
// client may send a further request.
func (h *httpConn) releaseServer() bool {
	h.setCause(h.leaving)
	if h.leaving != Answered || !h.park() {
		h.dropServer()
	}
	switch {
	case h.stream != nil:
		return false
	case h.IsLast():
		h.lingerAfterAnswer()
		return false
	}
	held := min(h.read[clientSide].Load(), uint64(len(h.in))) // counted for the next server
	h.read[clientSide].Add(-held)
	h.changeService(h.frontend)
	h.read[clientSide].Add(held)
	h.xmu.Lock()
	defer h.xmu.Unlock()
	h.Restart()
	h.leaving, h.serverErr, h.unsent = causeUnset, nil, false
	return true
}

// recoverRequest handles a request whose server has failed it. It reports whether the request has a
// new server connection.
func (h *httpConn) recoverRequest(ctx context.Context) bool {
	why := errNoResponse
	if bad, ok := errors.AsType[badResponseError](h.serverErr); ok {
		why = bad.error
	}
	_, reset := errors.AsType[syscall.Errno](h.serverErr) // and not an error of TLS
	if h.stream != nil && h.stream.passReset(h.conns[serverSide]) {
		h.setCause(ServerReset)
		h.dropServer()
		return false
	}
	next := h.serverLost(h.repeat != nil, serverClose{
		reset: reset, unacked: h.unsent || rawconn.Unacked(withoutTLS(h.conns[serverSide])) > 0,
		after: time.Since(origin) - time.Duration(h.active.Load()),
	})
	h.dropServer()
	if next == repeatRequest {
		h.frontend.repeatedRequests.Add(1)
		h.accessInfo.skipped.Store(true)
		h.changeService(h.frontend)
		h.xmu.Lock()
		h.out, h.leaving, h.serverErr, h.unsent = h.repeat, causeUnset, nil, false
		h.xmu.Unlock()
		return h.connectFor(ctx, true)
	}
	if next == sendBadGateway {
		h.stream.locked(h.stream.Discard)
		h.sendLastResponse(ownResponse{badGateway, h.frontend, BadResponse, why}, h.Request())
		return false
	}
	if h.setCause(h.leaving); next == refuseStream {
		h.stream.locked(h.stream.Refuse)
	} else if h.leaving == ServerClosed {
		h.closeWrite(clientSide)
	}
	return false
}

// serverLost is that of httpExchange, which looks at the stream.
func (h *httpConn) serverLost(kept bool, how serverClose) (next recovery) {
	if h.stream == nil {
		return h.httpExchange.serverLost(kept, how)
	}
	h.stream.locked(func() { next = h.httpExchange.serverLost(kept, how) })
	return next
}

// dropServer closes the connection to c's server, if c still has it, and stops counting c there.
func (c *netConn) dropServer() {
	c.closeWrite(serverSide)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.rawSide(serverSide).Close()
	c.uncountServer()
}

// beginServerless notes that c's client is between two requests, and has no server.
func (c *netConn) beginServerless() {
	c.mu.Lock()
	c.serverless = true
	c.mu.Unlock()
	c.accessInfo.skipped.Store(true)
	c.checkIdle()
}

// endServerless notes that the next request has begun, and with it an access record.
func (c *netConn) endServerless() {
	c.mu.Lock()
	c.serverless = false
	c.mu.Unlock()
	c.accessInfo.start = time.Now()
	c.accessInfo.skipped.Store(false)
}

func (c *netConn) leaveIfIdle() bool {
	c.mu.Lock()
	v, open, leave := c.server, c.open, c.leaveIdleServer
	c.mu.Unlock()
	now := c.engine.opts.Clock.At(time.Now())
	if leave == nil || v == nil || !c.frontend.backend.IsLeaving(v, now) {
		return false
	}
	if open && c.frontend.backend.MustLeave(v, c.client, now) {
		leave()
	}
	return true
}
