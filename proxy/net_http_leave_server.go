package proxy

import "time"

// mustLeave reports whether the next request needs another server than that of c.
func (c *netConn) mustLeave() bool {
	return c.frontend.backend.MustLeave(c.server, c.client, c.engine.opts.Clock.At(time.Now()))
}

// stays reports whether a further request goes to the same server as the last.
func (h *httpConn) stays(head []byte) bool {
	return h.entry.dispatch(h.from, head).service == h.frontend && !h.responses.wasReset() &&
		(!h.mustLeave() || !h.responses.isTracked())
}

func (c *netConn) leaveIfIdle() bool {
	c.mu.Lock()
	v, open, leave := c.server, c.open, c.leaveIdleServer
	c.mu.Unlock()
	if leave == nil || v == nil || !c.frontend.backend.IsLeaving(v, c.engine.opts.Clock.At(time.Now())) {
		return false
	}
	if open && c.mustLeave() {
		leave()
	}
	return true
}

// dropServer closes and releases the server's side of an idle HTTP/1 connection. The client stays
// with c until its next request.
func (c *netConn) dropServer() {
	c.setCause(Rerouted)
	c.closeWrite(serverSide)
	c.mu.Lock()
	c.rawSide(serverSide).Close()
	c.releaseServer()
	c.mu.Unlock()
	c.checkIdle()
}
