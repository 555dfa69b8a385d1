package proxy

import (
	"context"

	"pen/proxy/internal/backend"
)

// resetDown carries out `on_down reset` for f, until ctx ends. Unlike `on_down close` it does not
// ask whether the server still knows a connection: a former primary does, and refuses every write.
func (p *Proxy) resetDown(ctx context.Context, f *frontend) {
	for {
		down := f.backend.AwaitResets(ctx)
		if down == nil {
			return
		}
		for _, v := range down {
			ended := 0
			for _, here := range p.engine.forEachConn(f, func(c *loopConn, r *iterResult) {
				if c.endIfConnectedTo(v) {
					r.all++
				}
			}) {
				ended += here.all
			}
			if ended > 0 {
				f.lostServer.Add(uint64(ended))
				f.log.Warn("connections reset, their server is down", "service", f.name, v.Attrs(), "connections", ended)
			}
		}
	}
}

// endIfConnectedTo closes the connection, after flushing buffered data, if it is established to v. It
// reports whether it did.
func (c *loopConn) endIfConnectedTo(v *backend.Server) bool {
	connected := c.server == v && c.isOpen()
	if connected {
		c.loop.flushAndClose(c.conn, ServerDown)
	}
	return connected
}
