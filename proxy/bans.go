package proxy

import "pen/proxy/internal/acl"

// A banned client is refused where the per-client limits apply, see admitClient. Its open connections
// and flows are closed by one sweep, so relaying never looks at the bans.

// enforceBans closes the connections of banned clients if the bans have changed. All services must
// refuse these clients already.
func (e *engine) enforceBans(bans *acl.Bans) {
	if e.bans.Swap(bans) == bans || bans == nil {
		return
	}
	for range 2 { // during the first sweep, a client may be on its way from one loop to another
		callLoops(e, func(l *loop) struct{} { l.closeBanned(); return struct{}{} })
	}
}

func (l *loop) closeBanned() {
	bans := l.engine.bans.Load()
	if bans == nil {
		return
	}
	l.conns.all(func(c *conn) {
		if c.phase != phaseProxyHeader && bans.Has(c.client) {
			l.flushAndClose(c, Banned)
		}
	})
}
