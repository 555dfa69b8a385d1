package proxy

import "pen/state"

// finishOrHalfClose looks whether a connection, on which at least one stream has ended, is
// done with, and passes on what has ended.
func (l *loop) finishOrHalfClose(c *conn) {
	d, u := &c.half[clientSide], &c.half[serverSide]
	if (d.flags|u.flags)&(readFailed|writeFailed) != 0 {
		l.closeWhenFlushed(c)
		return
	}
	if u.delivered() && !l.sendCloseNotify(c) {
		return
	}
	if d.delivered() && u.delivered() {
		l.close(c)
		return
	}
	for side := range c.half {
		if h := &c.half[side]; h.delivered() && !h.is(endForwarded) {
			h.flags |= endForwarded
			shutdown(c.half[1-side].fd)
		}
	}
	fast := c.frontend.settings.Load().Fastclose
	if d.delivered() && fast&state.FastcloseDown != 0 || u.delivered() && fast&state.FastcloseUp != 0 {
		l.flushAndClose(c, c.cause())
	}
}

// delivered reports whether everything that came from a half has been delivered.
func (h *half) delivered() bool { return h.flags&(readEnded|heldBack) == readEnded && h.pending == nil }

// streamEnd is what became of the stream from a half.
func (h *half) streamEnd() streamEnd {
	switch {
	case h.flags&(readFailed|writeFailed) != 0:
		return streamBroken
	case h.delivered():
		return streamFinished
	}
	return streamOpen
}
