package proxy

import (
	"time"

	"pen/proxy/internal/sock"
)

// While a pool has connections to a machine that has died, requests use them, and no failed connect
// reveals the death. So a request on a pooled connection takes the place of the connect: it must be
// acknowledged within `timeout`.

// minAckPatience is how much longer an unacknowledged request waits if it cannot be repeated, unless
// on_down_after is longer. The wait is meant to outlast the restart of a network switch.
const minAckPatience = 30 * time.Second

// sentToServer returns how many bytes of a request have been written to a connection from the pool.
func (l *loop) sentToServer(c *conn, h *httpState) int {
	if h.server != nil && h.server.http2 != nil {
		return h.server.sent
	}
	return h.handed - c.half[clientSide].pending.size()
}

// isUnacknowledged reports whether the server's kernel has acknowledged nothing of a request on a
// connection from the pool. A server that has merely stopped reading has acknowledged a part.
func (l *loop) isUnacknowledged(c *conn, h *httpState) bool {
	// Without native sockets, Unacked may also count bytes that the server has received.
	if !sock.Native {
		return false
	}
	serverHalf := &c.half[serverSide]
	outstanding := sock.Unacked(serverHalf.fd)
	if serverHalf.tls != nil {
		outstanding += len(serverHalf.tls.transport.unsent)
	}
	return !h.Answered() && outstanding >= l.sentToServer(c, h)
}

// onAckTimer treats an unacknowledged request as a failed connect, and reports whether c has left its
// server. A request that cannot be repeated waits once more, since it succeeds if the server is back in
// time. That second wait has its own limit, because on_down may never end it: on_down needs failed test
// connects and another server.
func (l *loop) onAckTimer(c *conn) bool {
	h := l.http.at(c.index)
	if h.ackDue == 0 || h.ackDue > l.tick {
		return false
	}
	h.ackDue = 0
	if !l.isUnacknowledged(c, h) {
		return false
	}
	// The request is withheld, so the server is not at fault. The new deadline is long, because the
	// next retransmission may come long after the request is released.
	if l.isStalled(c) {
		h.ackDue = l.tick + ticks(minAckPatience)
		return false
	}
	if !h.ackOverdue {
		c.frontend.backend.Unacknowledged(c.server, errUnacknowledged, l.stateTime)
		if h.repeat == nil {
			patience := max(minAckPatience, time.Duration(c.frontend.settings.Load().OnDownAfter)*time.Second)
			h.ackDue = l.tick + ticks(patience)
			h.ackOverdue = true
			return false
		}
	}
	l.leaveDeadServer(c, h)
	return true
}

// leaveDeadServer repeats or fails an unanswered request on a connection from the pool.
func (l *loop) leaveDeadServer(c *conn, h *httpState) {
	// Without a reset, the kernel would deliver the request when the server's machine is back.
	sock.ResetOnClose(c.half[serverSide].fd)
	if h.repeat != nil {
		l.repeatRequest(c, h)
	} else {
		l.answerForServer(c, h, ownResponse{badGateway, c.frontend, ServerUnreachable, errUnacknowledged})
	}
}
