package proxy

import (
	"bytes"

	"pen/proxy/internal/policy"
	"pen/proxy/internal/proxyproto"
)

// A listener that ends TLS reads the ClientHello first only if it has a `passthrough` or `@nontls` route.

// passOrHandshake continues with a client of such a listener once its server name is known. early is all
// that was read so far.
func (l *loop) passOrHandshake(c *conn, name []byte, addrs proxyproto.Addrs, early []byte) {
	// Nothing has been interpreted yet, so the client can take the settings of this moment.
	l.conns.arrival(c).renew()
	if !l.moveToEntry(c) {
		return
	}
	f := c.frontend
	store := f.tls.Load()
	if store == nil {
		l.serveClient(c, addrs, early)
		return
	}
	switch to, why := f.policy.PassThrough(c.client, name, bytes.HasPrefix(early, tlsRecordPrefix)); {
	case to != nil:
		f.protocolHints[expectsTLS].markValid()
		l.routeTo(c, frontendOf(to), addrs, early)
	case why == policy.Maintenance:
		f.maintenance503s.Add(1)
		l.setCause(c, Maintenance)
		l.abort(c)
	case why != 0:
		l.flushAndClose(c, f.reject(causeOfReason[why], c.client))
	default:
		l.beginClientHandshake(c, store, addrs, early, l.now.Sub(l.engine.timeOf(c.lastActive)))
	}
}
