package proxy

import "pen/proxy/internal/proxyproto"

// An outgoing PROXY header is buffered in front of the client's first bytes, or of its first HTTP
// request. So flush, in loop_relay_linux.go, sends it with them, also to the next server if a
// connect fails.

// appendProxyHeader appends the header for c's server to b, and fills in a.Local if it is missing.
func (l *loop) appendProxyHeader(b []byte, c *conn, a *proxyproto.Addrs, fields []byte) []byte {
	if !a.Local.IsValid() {
		a.Local = l.localOf(c.half[clientSide].fd)
	}
	return proxyproto.Append(b, c.frontend.settings.Load().ProxyOut, *a, fields)
}

// buildFirstData writes the first bytes for the server to the start of l.buf, and returns their
// length: the PROXY header, if configured, followed by early. early may lie anywhere in the first
// half of l.buf.
func (l *loop) buildFirstData(c *conn, a proxyproto.Addrs, early []byte) int {
	b := l.buf[bufferSize/2 : bufferSize/2]
	if c.frontend.sendsProxyHeader() {
		b = l.appendProxyHeader(b, c, &a, nil)
	}
	return copy(l.buf, append(b, early...))
}
