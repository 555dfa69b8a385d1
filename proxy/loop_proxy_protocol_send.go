package proxy

import (
	"pen/internal/base/ciphers"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
)

// An outgoing PROXY header is buffered in front of the client's first bytes, or of its first HTTP
// request. So flush, in loop_relay.go, sends it with them, also to the next server if a connect fails.
// With TLS or HTTP/2 to the server it is sent ahead, see dropProxyHeader.

// appendProxyHeader appends the PROXY header for c's server to b, and fills in a.Local if it is
// missing.
func (l *loop) appendProxyHeader(b []byte, c *conn, a *proxyproto.Addrs) []byte {
	if !a.Local.IsValid() {
		a.Local = sock.LocalAddr(c.half[clientSide].fd)
	}
	var fields []byte
	if secure := l.clientTLS(c); secure != nil {
		s := secure.conn.ConnectionState()
		if len(secure.proof.Chains()) == 0 || !c.frontend.policy.SeesCertificate(l.entryOf(c).policy, secure.proof) {
			s.PeerCertificates = nil
		}
		fields = proxyproto.TLSFields(&s, ciphers.Name(s.CipherSuite))
	}
	return proxyproto.Append(b, c.frontend.settings.Load().ProxyOut, *a, fields)
}

// buildFirstData writes the first bytes for the server to the start of l.buf, and returns their
// length: the PROXY header, if configured, followed by early. early may lie anywhere in the first
// half of l.buf.
func (l *loop) buildFirstData(c *conn, a proxyproto.Addrs, early []byte) int {
	b := l.buf[bufferSize/2 : bufferSize/2]
	if c.frontend.sendsProxyHeader() {
		b = l.appendProxyHeader(b, c, &a)
	}
	return copy(l.buf, append(b, early...))
}

// proxyHeaderSize returns how much of the data that waits for the server's connect is a PROXY header.
func (l *loop) proxyHeaderSize(c *conn) int {
	clientHalf := &c.half[clientSide]
	if clientHalf.is(speaksHTTP) {
		return int(l.http.at(c.index).headAt)
	}
	return clientHalf.pending.size() - int(clientHalf.read)
}

// dropProxyHeader removes the outgoing PROXY header from the client's pending data, because it has
// been sent ahead of TLS or HTTP/2.
func (l *loop) dropProxyHeader(c *conn) {
	clientHalf, size := &c.half[clientSide], l.proxyHeaderSize(c)
	if size == clientHalf.pending.size() {
		l.pool.discard(&clientHalf.pending)
	} else {
		clientHalf.pending.from += size
	}
	if clientHalf.is(speaksHTTP) {
		l.http.at(c.index).headAt = 0
	}
}
