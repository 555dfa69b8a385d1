package proxy

import (
	"net"
	"time"

	"pen/proxy/internal/proxyproto"
)

// readProxyHeader reads the PROXY header, if this client must send one. It reports whether the
// client may continue.
func (c *netConn) readProxyHeader() bool {
	f := c.frontend
	if !f.expectsProxyHeader(c.client) {
		return true
	}
	if !f.reserveHeaderWait() {
		c.setCause(f.reject(HeaderCrowded, c.client))
		return false
	}
	_ = c.raw.SetReadDeadline(time.Now().Add(proxyHeaderTimeout))
	a, rest, err := proxyproto.Read(c.raw)
	_ = c.raw.SetReadDeadline(time.Time{})
	f.awaitingHeader.Add(-1)
	if err != nil {
		why := HeaderFailed
		if timedOut(err) {
			why = HeaderTimeout
		}
		c.setCause(f.reject(why, c.client))
		f.logBadProxyHeader(c.number, c.client, err)
		return false
	}
	f.protocolHints[expectsProxyHeader].markValid()
	c.mu.Lock()
	defer c.mu.Unlock()
	if a.Known() {
		c.addrs, c.client, c.accessInfo.port = a, a.Client.Addr(), a.Client.Port()
	}
	if len(rest) > 0 {
		c.conns[clientSide] = &prefixedConn{Conn: c.raw, prefix: rest}
	}
	return true
}

// prefixedConn is a connection of which some bytes have been read already.
type prefixedConn struct {
	net.Conn
	prefix []byte
}

// Read returns first what was read before.
func (p *prefixedConn) Read(b []byte) (int, error) {
	if len(p.prefix) == 0 {
		return p.Conn.Read(b)
	}
	n := copy(b, p.prefix)
	p.prefix = p.prefix[n:]
	return n, nil
}

// CloseWrite ends the stream, if it is one that can be ended alone.
func (p *prefixedConn) CloseWrite() error {
	if half, ok := p.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}
