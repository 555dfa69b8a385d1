package proxy

import "pen/proxy/internal/backend"

func (c *loopConn) endIfConnectedTo(v *backend.Server) bool {
	connected := c.server == v && c.isOpen()
	if connected {
		c.loop.flushAndClose(c.conn, ServerDown)
	}
	return connected
}
