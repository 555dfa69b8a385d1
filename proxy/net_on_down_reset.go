package proxy

import "pen/proxy/internal/backend"

func (c *netConn) endIfConnectedTo(v *backend.Server) bool {
	c.mu.Lock()
	connected := c.server == v && c.open && !c.serverLeft && !c.closed && !c.flushing
	c.mu.Unlock()
	if connected {
		c.flushAndClose(ServerDown)
	}
	return connected
}
