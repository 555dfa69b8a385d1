package proxy

import (
	"pen/proxy/internal/sock"
	"pen/state"
)

// finishOrHalfClose is called when at least one direction of c has ended. It closes c if both are
// done or one has failed. Otherwise it forwards the EOF as a half-close, and then closes c if
// tcp_fastclose is set for that side.
func (l *loop) finishOrHalfClose(c *conn) {
	clientHalf, serverHalf := &c.half[clientSide], &c.half[serverSide]
	if (clientHalf.flags|serverHalf.flags)&(readFailed|writeFailed) != 0 {
		l.closeWhenFlushed(c)
		return
	}
	// The EOF from a side can be passed on once close_notify has gone out to the other.
	ended := [2]bool{
		clientHalf.delivered() && serverHalf.sendCloseNotify(),
		serverHalf.delivered() && clientHalf.sendCloseNotify(),
	}
	if ended[clientSide] && ended[serverSide] {
		if c.phase == phaseOpen && clientHalf.is(speaksHTTP) && l.http.at(c.index).inputDropped {
			l.lingerAfterAnswer(c)
		} else {
			l.close(c)
		}
		return
	}
	// pen is ending the connection, for example between two HTTP requests, but buffered data has yet
	// to be delivered.
	if c.phase == phaseClosing {
		l.closeWhenFlushed(c)
		return
	}
	for side := range c.half {
		if h := &c.half[side]; ended[side] && !h.is(endForwarded) {
			h.flags |= endForwarded
			sock.Shutdown(c.half[1-side].fd)
		}
	}
	fast := c.frontend.settings.Load().Fastclose
	if (ended[clientSide] && fast&state.FastcloseDown != 0) || (ended[serverSide] && fast&state.FastcloseUp != 0) {
		l.flushAndClose(c, c.cause())
	}
}

// delivered reports whether h has reached EOF and all its data has been forwarded.
func (h *half) delivered() bool { return h.flags&(readEnded|heldBack) == readEnded && h.pending == nil }

// streamEnd returns the state of the stream read from h.
func (h *half) streamEnd() streamEnd {
	switch {
	case h.flags&(readFailed|writeFailed) != 0:
		return streamBroken
	case h.delivered():
		return streamFinished
	}
	return streamOpen
}
