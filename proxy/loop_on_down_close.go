package proxy

import (
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/sock"
)

// endProbeFD restores the keepalive settings, and reports whether the probes went unanswered.
func endProbeFD(fd sock.FD, asked time.Duration, keepalive bool) (unanswered bool) {
	unanswered = keepaliveResult(fd, asked) == probeUnanswered
	how := *serverKeepalive()
	how.Enable = keepalive
	sock.SetKeepalive(fd, how)
	return unanswered
}

// probeServer starts keepalive probes on the server's side, if the server is v.
func (c *loopConn) probeServer(v *backend.Server) {
	switch {
	case c.server != v || v.Path() != "":
	case c.phase == phaseOpen:
		sock.SetKeepalive(c.half[serverSide].fd, probeKeepalive)
	case c.phase == phasePromoted:
		c.loop.askPromoted(c.conn, serverSide)
	}
}

// endProbeOrClose stops the probes on a connection to v. If they went unanswered and v is gone, it
// closes the connection. It reports whether it did.
func (c *loopConn) endProbeOrClose(v *backend.Server, asked time.Duration, gone bool) bool {
	if c.server == v && c.phase == phasePromoted && gone && c.loop.promotedPeerIsGone(c.conn, serverSide) {
		c.loop.closeWithCause(c.conn, ServerUnreachable)
		return true
	}
	if c.server != v || c.phase != phaseOpen || v.Path() != "" ||
		!endProbeFD(c.half[serverSide].fd, asked, c.frontend.settings.Load().Keepalive) || !gone {
		return false
	}
	if c.half[clientSide].is(speaksHTTP) {
		if h := c.loop.http.at(c.index); h.reused && !h.Answered() {
			c.loop.leaveDeadServer(c.conn, h)
			return true
		}
	}
	c.half[serverSide].flags |= readEnded | readFailed | writeFailed
	c.loop.setCause(c.conn, ServerUnreachable)
	c.loop.closeWhenFlushed(c.conn)
	return true
}
