package proxy

import (
	"errors"
	"log/slog"
	"syscall"

	"pen/proxy/internal/http1"
	"pen/proxy/internal/sock"
)

// isBetweenRequests reports whether the HTTP connection c can be closed cleanly: no request or
// response is in progress.
func (l *loop) isBetweenRequests(c *conn) bool {
	h := l.http.at(c.index)
	return h.unparsed == nil && h.Quiet()
}

// rejectRequest drives the close of a connection after a bad request; it is called repeatedly.
// Earlier requests are answered first. The client gets an error response only if it cannot mistake
// that for the response to another request.
func (l *loop) rejectRequest(c *conn, h *httpState) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	fault := h.Fault()
	if !h.rejected {
		h.rejected = true
		c.frontend.countFault(fault, c.client)
		l.setCause(c, causeOfFault(fault))
		l.engine.debugConn("request refused", c.frontend, int(c.number), c.client, slog.String("reason", fault.String()))
		if fault == http1.FaultTime && h.unparsed == nil {
			l.close(c) // the client has sent nothing, as with a browser's preconnect
			return
		}
		h.headDone(c.frontend)
		h.headBegan = l.sinceOrigin() // from now on headBegan times the wait for earlier responses
	}
	verdict := h.Verdict()
	if (clientHalf.flags|serverHalf.flags)&(readFailed|writeFailed) != 0 {
		verdict = http1.Disconnect
	}
	switch {
	case verdict == http1.Disconnect && c.server == nil:
		l.abort(c)
	case verdict == http1.Disconnect:
		clientHalf.flags |= readEnded | readFailed // reset the server: its request may be truncated
		l.flushAndClose(c, causeOfFault(fault))
	case c.server != nil && (verdict == http1.AwaitResponses || !c.isFlushed()):
		l.wheel.add(&l.conns, c, l.deadline(c))
	default:
		l.sendLastAnswer(c, faultResponse(c.frontend, fault), http1.Request{})
	}
}

// refuseRequest sends the error response for a request that gets no server of f.
func (l *loop) refuseRequest(c *conn, f *frontend, why Cause) {
	h := l.http.at(c.index)
	l.sendLastAnswer(c, f.refusalResponse(h.entry, why), h.Request())
}

// sendLastAnswer sends a response of pen's own and then closes the connection, unless keptAfterAnswer
// is set. A server that has not received the whole request is reset, so that the kernel does not
// deliver the request after the client has been told of its failure.
func (l *loop) sendLastAnswer(c *conn, response ownResponse, to http1.Request) {
	if c.isQuery() {
		l.failQuery(c, errors.New(response.cause.String()))
		return
	}
	h, clientHalf, serverHalf := l.http.at(c.index), &c.half[clientSide], &c.half[serverSide]
	l.setCause(c, response.cause)
	response.report(c.client, c.server, l.now)
	l.countTraffic(c)
	if serverHalf.fd >= 0 && (h.InRequest() || clientHalf.pending != nil || sock.Unacked(serverHalf.fd) > 0) {
		sock.ResetOnClose(serverHalf.fd)
	}
	l.closeServerHalf(c)
	if clientHalf.pending != nil {
		l.dropPending(clientHalf) // request data that was not sent to a server
	}
	l.settleRequest(h)
	c.phase = phaseLastAnswer
	c.lastActive = l.tick
	h.unsent[0], h.unsent[1] = h.wire(response, to, h.keptAfterAnswer)
	h.answeredItself(response, len(h.unsent[1]))
	l.wheel.add(&l.conns, c, l.deadline(c))
	l.continueLastAnswer(c)
}

// continueLastAnswer writes as much of pen's own response as the socket takes. After the end of the
// response it closes a stream, goes on with a kept connection, or begins the lingering close.
func (l *loop) continueLastAnswer(c *conn) {
	h, clientHalf := l.http.at(c.index), &c.half[clientSide]
	if h.keptAfterAnswer && h.unsent == [2]string{} && !c.queued {
		l.resumeAfterAnswer(c, h)
		return
	}
	for head, body := &h.unsent[0], &h.unsent[1]; len(*head)+len(*body) > 0; {
		n := copy(l.buf, *head)
		n += copy(l.buf[n:], *body)
		n, err := l.send(c, clientHalf, l.buf[:n])
		if n < 0 {
			if err != syscall.EAGAIN {
				l.close(c)
			}
			return
		}
		c.lastActive = l.tick
		if c.server != nil { // a client's traffic is counted through its server selection
			c.frontend.backend.CountTraffic(&c.selection, c.client, uint64(n), 0)
		}
		if a := l.accessInfos.at(c.index); a != nil {
			a.sent += uint64(n)
		}
		ofHead := min(n, len(*head))
		*head, *body = (*head)[ofHead:], (*body)[n-ofHead:]
		if len(*head)+len(*body) == 0 && h.stream == nil && !h.keptAfterAnswer {
			// A failure to send close_notify does no harm, since the response states its length.
			c.half[clientSide].sendCloseNotify()
			sock.Shutdown(clientHalf.fd)
		}
	}
	switch {
	case h.stream != nil:
		l.close(c)
	case h.keptAfterAnswer:
		l.queueTurn(c)
	default:
		l.discardRequests(c)
	}
}
