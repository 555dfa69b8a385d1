package proxy

import "context"

// resetDown carries out the resets of `on_down reset` and single_primary for f, until ctx ends. Unlike
// `on_down close` it does not probe whether the server still knows a connection: a database's former
// primary still does, but refuses every write.
func (p *Proxy) resetDown(ctx context.Context, f *frontend) {
	for {
		down := f.backend.AwaitResets(ctx)
		if down == nil {
			return
		}
		for _, v := range down {
			ended := p.engine.endServerConns(f, func(c *loopConn) bool { return c.server == v && c.reachesServer() }, ServerDown, 0)
			if ended > 0 {
				f.lostServer.Add(uint64(ended))
				f.log.Warn("connections reset, their server is down", "service", f.name, v.Attrs(), "connections", ended)
			}
		}
	}
}
