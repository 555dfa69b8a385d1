package proxy

import (
	"net"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/rawconn"
)

// serverConn returns c's TCP connection to v, or nil if it has none to probe.
func (c *netConn) serverConn(v *backend.Server) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server != v || !c.open || c.serverLeft || c.closed || c.datagrams || v.Path() != "" {
		return nil
	}
	if g, ok := c.conns[serverSide].(*grpcConn); ok {
		return withoutTLS(g.frames.socket)
	}
	return c.rawSide(serverSide)
}

func (c *netConn) probeServer(v *backend.Server) {
	if conn := c.serverConn(v); conn != nil {
		probeServerConn(conn)
	}
}

// endProbeOrClose stops the probes on a connection to v. If they went unanswered and v is gone, it
// closes the connection. It reports whether it did.
func (c *netConn) endProbeOrClose(v *backend.Server, asked time.Duration, gone bool) bool {
	conn := c.serverConn(v)
	if conn == nil || !endProbeConn(conn, asked, c.frontend.settings.Load().Keepalive) || !gone {
		return false
	}
	if rawconn.Unacked(c.raw) > 0 {
		c.flushAndClose(ServerUnreachable) // deliver the buffered data first
		return true
	}
	c.setCause(ServerUnreachable)
	c.reset()
	return true
}
