package proxy

import (
	"time"

	"pen/proxy/internal/clienthello"
)

// routeStream moves c to the service for its TLS server name, see moveTo.
func (c *netConn) routeStream() (*netConn, Cause) {
	f := c.frontend
	if f.router.Load() == nil {
		return c, causeUnset
	}
	name, why := c.serverName()
	if why != causeUnset {
		return nil, why
	}
	to, _, _ := f.serviceFor(c.client, name, nil)
	if to == nil {
		return nil, f.reject(NoRoute, c.client)
	}
	return c.moveTo(to)
}

// serverName returns the client's TLS server name (SNI). With TLS passthrough, the ClientHello is
// read and then put back.
func (c *netConn) serverName() ([]byte, Cause) {
	if c.clientTLS != nil {
		return []byte(c.clientTLS.ConnectionState().ServerName), causeUnset
	}
	f, conn := c.frontend, c.conns[clientSide]
	slow := f.handshakes.add(c.reset, f.maxSlowClients())
	_ = conn.SetReadDeadline(time.Now().Add(handshakeTimeout))
	name, early, err := clienthello.Read(conn)
	_ = conn.SetReadDeadline(time.Time{})
	switch {
	case f.handshakes.remove(slow):
		return nil, f.reject(HandshakeCrowded, c.client)
	case timedOut(err):
		return nil, f.reject(HandshakeTimeout, c.client)
	case err != nil:
		return nil, ClientLeft
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.conns[clientSide] = &prefixedConn{Conn: conn, prefix: early}
	return name, causeUnset
}

// moveTo returns a netConn without a server for c's client in service to. If that is a new one, c
// is released: other code relies on a netConn keeping one service and one server for life. If it
// returns a cause, the client was refused and nothing has changed.
func (c *netConn) moveTo(to *frontend) (*netConn, Cause) {
	if to == c.frontend && !c.open && !c.isStream {
		return c, causeUnset
	}
	number, counts, why := c.takePlaceIn(to)
	if why != causeUnset {
		return nil, why
	}
	next := c.sibling(to)
	next.isStream, next.passedOn = c.isStream, c.isStream
	next.number, next.counts, next.cancel, next.raw, next.conns[clientSide] = number, counts, c.cancel, c.raw, c.conns[clientSide]
	if !c.open { // c had no server, so it gets no access record of its own
		next.accessInfo.start, c.accessInfo.enabled = c.accessInfo.start, false
		next.read[clientSide].Store(c.read[clientSide].Load())
	}
	c.mu.Lock()
	ended := c.closed || c.flushing
	c.handedOver = true
	c.mu.Unlock()
	if !c.engine.add(next, nil) || ended {
		next.setCause(c.cause())
		next.reset()
	}
	c.setCause(Rerouted)
	c.release()
	return next, causeUnset
}

// takePlaceIn returns a connection slot of service to for c's client, and where the client is
// counted. Within its own service c passes on what it has, so that no limit can refuse the client.
func (c *netConn) takePlaceIn(to *frontend) (number int, counts *clientCounts, why Cause) {
	if stream, ok := c.raw.(*netStream); ok {
		return stream.number, nil, causeUnset
	}
	if to == c.frontend {
		c.mu.Lock()
		defer c.mu.Unlock()
		counts, c.counts, c.passedOn = c.counts, nil, true
		return c.number, counts, causeUnset
	}
	if counts, why = to.admitRouted(c.client, time.Now()); why == causeUnset {
		number, _ = to.connNumbers.acquire()
	}
	return number, counts, why
}

// sibling creates another netConn for c's client, in service f. The caller admits and releases it.
func (c *netConn) sibling(f *frontend) *netConn {
	next := &netConn{engine: c.engine, frontend: f, client: c.client, addrs: c.addrs, clientTLS: c.clientTLS}
	next.accessInfo.accessInfo = accessInfo{start: time.Now(), port: c.accessInfo.port}
	next.accessInfo.enabled = c.accessInfo.enabled
	next.touch()
	if c.engine.onBegin != nil {
		c.engine.onBegin()
	}
	return next
}

// requester describes the client for routing at entry.
func (c *netConn) requester(entry *frontend) requester {
	r := requester{addr: c.client, secure: c.clientTLS != nil, port: c.addrs.Local.Port()}
	if r.secure {
		s := c.clientTLS.ConnectionState()
		r.boundTo, r.subject = boundName(s, &entry.settings.Load().TLS), certificateSubject(&s)
	}
	return r
}
