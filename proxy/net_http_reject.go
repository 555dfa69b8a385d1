package proxy

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"pen/proxy/internal/http1"
)

// endRequests handles the error that ended the client's request stream.
func (h *httpConn) endRequests(err error) {
	h.headDone()
	_, unsent := errors.AsType[writeError](err)
	fault, faulty := errors.AsType[http1.Fault](err)
	h.xmu.Lock()
	for h.writingLast() { // a client that leaves right after its response must not cost the pool a connection
		h.changed.Wait()
	}
	// relayResponses may still repeat the request, or find a response. A stream's EOF only says that its
	// response is complete.
	undecided := h.leaving != causeUnset || unsent && (h.stream != nil || h.repeat != nil) || h.stream != nil && errors.Is(err, io.EOF)
	h.requestsEnded, h.unsent = !undecided, unsent
	h.xmu.Unlock()
	switch {
	case undecided:
	case unsent:
		h.markBroken(serverSide) // relayResponses delivers what the server has sent, and then ends
	case faulty:
		h.rejectRequest(fault)
	case h.loadFlag(&h.readClosed[clientSide]): // pen stopped reading on purpose
	case timedOut(err):
		h.rejectRequest(http1.FaultTime)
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
	switch {
	case f == http1.FaultTime && len(h.in) == 0:
		h.close() // nothing was sent: a browser's preconnect
	case h.awaitVerdict(f) == http1.Respond:
		h.sendLastResponse(faultResponse(h.frontend, f), http1.Request{})
	default:
		h.reset()
	}
}

// awaitVerdict waits for the responses to all complete requests. A server that has received a partial
// request is then reset, so that it does not treat the request as complete.
func (h *httpConn) awaitVerdict(f http1.Fault) http1.Verdict {
	late := time.AfterFunc(responseTimeout, h.giveUp)
	defer late.Stop()
	h.xmu.Lock()
	defer h.xmu.Unlock()
	for h.Fail(f); h.writing || h.Verdict() == http1.AwaitResponses; {
		h.changed.Wait()
	}
	if server := h.conns[serverSide]; server != nil && h.InRequest() {
		h.cutOff = true
		resetConn(server)
		for h.Tracked() { // until relayResponses has ended
			h.changed.Wait()
		}
	}
	return h.Verdict()
}

// refuse answers a request that gets no server of f.
func (h *httpConn) refuse(f *frontend, why Cause) {
	h.sendLastResponse(f.refusalResponse(h.entry, why), h.Request())
}

// ownResponse counts a request that pen answers itself, and returns the response.
func (c *netConn) ownResponse(ctx context.Context, entry *frontend, d destination) ownResponse {
	if entry.countAnswer(d.cause, c.client); d.response == nil {
		d.response = c.engine.challenges.answer(ctx, entry, c.client, d.challenge)
	}
	return ownResponse{Response: d.response, service: cmp.Or(d.answerer, entry), cause: d.cause}
}

// sendLastResponse answers a request, and closes the connection.
func (h *httpConn) sendLastResponse(response ownResponse, to http1.Request) {
	c := h.netConn
	c.setCause(response.cause)
	response.report(c.client, c.server, time.Now())
	client := c.conns[clientSide]
	_ = client.SetDeadline(time.Now().Add(lingerTimeout))
	h.xmu.Lock()
	head, body := h.wire(response, to)
	h.answeredItself(response, len(body))
	h.xmu.Unlock()
	n, err := io.WriteString(client, head+body)
	c.sent.Add(uint64(n))
	if err == nil && !c.isStream {
		if half, ok := client.(interface{ CloseWrite() error }); ok {
			_ = half.CloseWrite()
		}
		c.discardRequests()
	}
	c.close()
}
