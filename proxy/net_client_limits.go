package proxy

import (
	"context"
	"net"
	"time"

	"pen/proxy/internal/backend"
)

// admitConn starts a just accepted client, or resets it if it is over its limit. A client that must
// send a PROXY header is counted only after that header.
func (e *netEngine) admitConn(ctx context.Context, f *frontend, conn net.Conn) {
	client, port := peerOf(conn)
	if f.expectsProxyHeader(client) {
		e.startConn(ctx, f, conn, nil)
		return
	}
	now := time.Now()
	counts, why := f.admitClient(client, now)
	if why == causeUnset {
		e.startConn(ctx, f, conn, counts)
		return
	}
	f.accepted.Add(1)
	if w := e.hooks.Load(); w.OnClose != nil {
		a, v := accessInfo{start: now, port: port, protocol: f.settings.Load().Protocol, cause: why}, new(AccessRecord)
		a.fillRecord(v, f, client, nil, &backend.Selection{}, now)
		w.OnClose(v)
	}
	resetConn(conn)
	e.releaseAdmission(f)
}

// admitNamedClient applies the per-client limits to the client named in the PROXY header. It
// reports whether the client is within them; if not, c is reset.
func (c *netConn) admitNamedClient() bool {
	counts, why := c.frontend.admitClient(c.client, time.Now())
	if why != causeUnset {
		c.setCause(why)
		c.reset()
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts = counts
	return true
}

// countClient counts a connection that was opened before per-client limits were configured.
func (c *netConn) countClient() {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := c.frontend.countedClients(c.client)
	if counts != nil && counts != c.counts && !c.idler && !c.isStream && !c.released {
		counts.count(c.client)
		c.counts = counts
	}
}

// uncountClient removes a closing connection from its client's count. The caller holds mu.
func (c *netConn) uncountClient() {
	if c.released = true; c.counts != nil {
		c.counts.uncount(c.client)
	}
}
