package proxy

import (
	"crypto/tls"
	"net"

	"pen/internal/base/ciphers"
	"pen/proxy/internal/proxyproto"
)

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
	return proxyproto.TLSFields(&s, ciphers.Name(s.CipherSuite))
}

// clientAddrs returns the addresses of the client's connection: from its PROXY header if there was
// one, otherwise from the socket.
func (c *netConn) clientAddrs() proxyproto.Addrs {
	if c.addrs.Known() || c.raw == nil {
		return c.addrs
	}
	return proxyproto.Addrs{Client: addrPortOf(c.raw.RemoteAddr()), Local: addrPortOf(c.raw.LocalAddr())}
}
