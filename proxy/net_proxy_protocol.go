package proxy

import (
	"crypto/tls"
	"net"
	"net/netip"
	"time"

	"pen/proxy/internal/certs"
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

// sendProxyHeader writes the PROXY header to the server, if configured. A write error is ignored:
// it recurs with the client's first byte.
func (c *netConn) sendProxyHeader(server net.Conn) {
	f := c.frontend
	if !f.sendsProxyHeader() {
		return
	}
	_, _ = server.Write(proxyproto.Append(nil, f.settings.Load().ProxyOut, c.clientAddrs(), tlsFields(c.clientTLS)))
}

// tlsFields returns the PROXY header's TLVs for the client's TLS; nil for plaintext.
func tlsFields(conn *tls.Conn) []byte {
	if conn == nil {
		return nil
	}
	s := conn.ConnectionState()
	return proxyproto.TLSFields(&s, certs.CipherName(s.CipherSuite))
}

// clientAddrs returns the addresses of the client's connection: from its PROXY header if there was
// one, otherwise from the socket.
func (c *netConn) clientAddrs() proxyproto.Addrs {
	if c.addrs.Known() || c.raw == nil {
		return c.addrs
	}
	return proxyproto.Addrs{Client: addrPortOf(c.raw.RemoteAddr()), Local: addrPortOf(c.raw.LocalAddr())}
}

// addrPortOf is the address of one end of a connection; invalid for a Unix socket.
func addrPortOf(a net.Addr) netip.AddrPort {
	if a, ok := a.(interface{ AddrPort() netip.AddrPort }); ok {
		return a.AddrPort()
	}
	return netip.AddrPort{}
}
