package proxy

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"sync"
	"time"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/wait"
	"pen/state"
)

// Bounds of heads, and of what comes after a fault.
const (
	headTimeout     = 10 * time.Second // for one, all in all
	responseTimeout = 10 * time.Second // for the answers that are due when a fault is found
)

// httpConn is a client's connection as requests and answers.
type httpConn struct {
	*netConn            // changes with the service
	entry     *frontend // where the client has come in
	from      requester
	requests  requests
	responses *pendingResponses
}

// httpSettings returns what is needed to look at heads, nil if they pass unseen.
func httpSettings(settings *state.Settings) *state.HTTP {
	if !settings.HTTP.Heads || settings.Protocol != state.TCP {
		return nil
	}
	return &settings.HTTP
}

func (c *netConn) newHTTPConn(entry *frontend, mode state.Forwarded) *httpConn {
	h := &httpConn{entry: entry, from: c.requester(entry)}
	h.requests.Rewriter = http1.Rewriter{Mode: mode, Client: c.client, Secure: h.from.secure}
	h.requests.startHeadTimer = h.limitHeadTime
	h.requests.stays = func(head []byte) bool { return entry.dispatch(h.from, head).service == h.frontend }
	h.attach(c)
	return h
}

// attach lets requests go by way of c from now on.
func (h *httpConn) attach(c *netConn) {
	q, responses := &h.requests, newPendingResponses()
	h.netConn, h.responses = c, responses
	q.src = countingReader{newConnReader(c.conns[clientSide], false), c}
	q.addPending, q.waitSwitched, q.onHead = responses.add, responses.waitAll, c.reportRequest
	c.mu.Lock()
	c.betweenMessages = func() bool { return q.idle.Load() && responses.pendingExactly(0) }
	c.mu.Unlock()
}

// serve serves the client to its end.
func (h *httpConn) serve(ctx context.Context) {
	if !h.readFirstHead() || !h.findServer(ctx) {
		h.release()
		return
	}
	h.engine.work.Go(func() { // without the deep stack of a handshake
		for rerouted := h.relay(); rerouted && h.findServer(ctx); {
			rerouted = h.relay()
		}
		if h.answeredEarly() {
			h.lingerAfterAnswer()
		}
		h.release()
	})
}

// findServer connects for the request whose head is held. It reports whether it did; if not, the
// request was answered here, or can not be.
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
		next.asked.Store(true)
	}
	_ = h.responses.add(h.requests.Request, nil) // the first one does not wait
	if h.selectServer(ctx) {
		return true
	}
	if h.frontend.explainsRefusal(h.entry, &h.selection) && !h.locked(&h.closed) {
		h.sendLastResponse(h.frontend.refusalResponse(h.entry, h.selection.cause()), h.requests.Request)
	}
	return false
}

// ownResponse counts a request that goes to no service, and returns its answer.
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
	if c.c.locked(&c.c.readClosed[clientSide]) { // the deadline that says so may have been lifted
		return nil, os.ErrDeadlineExceeded
	}
	data, err := c.connReader.read()
	c.c.read[clientSide].Add(uint64(len(data)))
	c.c.touch()
	return data, err
}

// limitHeadTime bounds the time for a head, and the number of those that are slow.
func (h *httpConn) limitHeadTime() (over func() http1.Fault) {
	c, f := h.netConn, h.frontend
	el := f.readingHead.add(func() {
		c.setCause(RequestCrowded)
		c.reset()
	}, f.maxSlowClients())
	_ = h.conns[clientSide].SetReadDeadline(time.Now().Add(h.engine.headTime))
	return func() http1.Fault {
		if f.readingHead.remove(el) {
			return http1.FaultCrowd
		}
		_ = h.conns[clientSide].SetReadDeadline(time.Time{})
		return http1.FaultNone
	}
}

// readFirstHead reads the first head. Without one that is good, no server hears of the client. It
// reports whether there is one.
func (h *httpConn) readFirstHead() bool {
	if _, err := h.requests.advance(); err != nil {
		h.frontend.logHint(expectsHTTP, h.client, httpHint(err, h.requests.in))
		h.endRequests(err)
		return false
	}
	h.frontend.protocolHints[expectsHTTP].markValid()
	return true
}

// relay moves requests and answers until both streams have ended, or bytes after the connection has
// turned to something else. It reports whether the server was left for a request that is not for
// it.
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
	if rerouted && h.locked(&h.endForwarded[clientSide]) { // the server was quicker
		h.streamEnded(clientSide)
		return false
	}
	return rerouted && h.responses.pendingExactly(0) && !h.locked(&h.flushing)
}

// leaveServer closes the server's side when all is answered. It reports whether it did; if not, the
// answers end with the connection, and a client sends again what got none.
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

// awaitAnswers reports whether all that is due gets its answer. Once the client has ended its stream, that has
// the time of a head: a server that hangs has to hear of the end.
func (h *httpConn) awaitAnswers() bool {
	left, stop := watchEnd(h.raw)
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

// endRequests ends the requests of a client for a reason.
func (h *httpConn) endRequests(err error) {
	_, unsent := errors.AsType[writeError](err)
	f, faulty := errors.AsType[http1.Fault](err)
	switch {
	case unsent:
		h.markBroken(serverSide)
		// What the server still has to say, relayResponses delivers. It ends, because nobody is there.
	case faulty:
		h.rejectRequest(f)
	case h.locked(&h.readClosed[clientSide]): // we do not want more
	case timedOut(err):
		h.rejectRequest(http1.FaultTime)
	case h.requests.flush() != nil:
		h.markBroken(serverSide)
	default:
		h.readStopped(clientSide, err)
	}
}

// rejectRequest ends the connection of a client for a fault. If it can be an answer to what
// it has sent, and to nothing else, it is told why.
func (h *httpConn) rejectRequest(f http1.Fault) {
	h.frontend.countFault(f, h.client)
	h.setCause(causeOfFault(f))
	h.engine.debugConn("request refused", h.frontend, h.number, h.client, slog.String("reason", f.String()))
	if f == http1.FaultTime && len(h.requests.in) == 0 {
		h.close() // it has not begun: a browser that connected in advance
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

// waitResponses waits until all answers are there. It reports whether that is certain. A request of
// which the server has only a part gets none from it: it is reset, so that it does not take it for
// whole.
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

// relayResponses passes answers on, until they end or the connection has turned to
// something else.
func (h *httpConn) relayResponses() {
	follow := http1.ResponseParser{Pending: h.responses}
	defer func() { h.responses.end(follow.BetweenResponses()) }()
	c := newConnReader(h.conns[serverSide], false)
	defer c.release()
	for {
		data, err := c.read()
		if len(data) > 0 && !h.writeResponse(data) {
			h.markBroken(clientSide)
			return // what the client still has to say, requests.run delivers
		}
		// Only now: whoever waits for an answer may write to the client when it is there.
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

// writeResponse passes bytes of answers on. It reports whether the client took them.
func (h *httpConn) writeResponse(data []byte) bool {
	h.read[serverSide].Add(uint64(len(data)))
	h.onServerData(h.touch())
	n, err := writeTo(h.conns[clientSide], data)
	h.sent.Add(uint64(n))
	h.touch()
	return err == nil
}

// causeOfFault is why a connection with a fault has ended.
func causeOfFault(f http1.Fault) Cause {
	switch f {
	case http1.FaultTime:
		return RequestTimeout
	case http1.FaultCrowd:
		return RequestCrowded
	}
	return BadRequest
}
