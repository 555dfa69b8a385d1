package proxy

import (
	"net/netip"

	"golang.org/x/sys/unix"

	"pen/proxy/internal/proxyproto"
)

// An incoming PROXY header is read before a server is selected; usually it has already arrived when
// the client is accepted. An outgoing header is buffered in front of the client's first bytes, so
// relay sends it with them, also to the next server if a connect fails. See buildFirstData; an HTTP
// connection puts it in front of its first request, in loop_http_linux.go.

// proxyHeaderBuf is how much is read while waiting for a header. Bytes after the header are client
// data.
const proxyHeaderBuf = proxyproto.MaxSize + earlyDataSize

// awaitProxyHeader lets c wait for its header.
func (l *loop) awaitProxyHeader(c *conn) {
	f := c.frontend
	if !f.reserveHeaderWait() {
		l.closeWithCause(c, f.reject(HeaderCrowded, c.client))
		return
	}
	c.phase, c.lastActive = phaseProxyHeader, l.tick
	l.wheel.add(&l.conns, c, c.deadline())
	l.readProxyHeader(c)
}

// readProxyHeader reads the available part of c's header, and continues once it is complete.
func (l *loop) readProxyHeader(c *conn) {
	h := &c.half[clientSide]
	n := 0
	if h.pending != nil {
		n = copy(l.buf, h.pending.buf[h.pending.from:h.pending.to])
	}
	for {
		m, err := recv(h.fd, l.buf[n:proxyHeaderBuf])
		if m < 0 && err == unix.EAGAIN {
			h.flags &^= readable
			break
		}
		if m <= 0 {
			l.reject(c, HeaderFailed, proxyproto.ErrIncomplete)
			return
		}
		if n += m; n < proxyHeaderBuf {
			h.shortRead()
		}
		a, size, bad := proxyproto.Parse(l.buf[:n])
		switch {
		case bad != nil:
			l.reject(c, HeaderFailed, bad)
			return
		case size == 0 && h.is(readEnded):
			l.reject(c, HeaderFailed, proxyproto.ErrIncomplete)
			return
		case size > 0:
			l.proxyHeaderDone(c, a, l.buf[size:n])
			return
		}
	}
	l.keepPartialHeader(c, n)
}

// keepPartialHeader holds the n bytes in the loop's buffer until more of the header comes.
func (l *loop) keepPartialHeader(c *conn, n int) {
	h := &c.half[clientSide]
	if h.pending.size() == n {
		return
	}
	if h.pending != nil {
		l.dropPending(h)
	}
	h.pending = l.pool.store(l.buf[:n])
}

// reject closes a connection that did not send a valid PROXY header.
func (l *loop) reject(c *conn, why Cause, err error) {
	c.frontend.logBadProxyHeader(int(c.number), c.client, err)
	l.closeWithCause(c, c.frontend.reject(why, c.client))
}

// proxyHeaderDone continues with c after its header. early is the data that followed the header.
func (l *loop) proxyHeaderDone(c *conn, a proxyproto.Addrs, early []byte) {
	h := &c.half[clientSide]
	if h.pending != nil {
		l.dropPending(h)
	}
	c.frontend.awaitingHeader.Add(-1)
	c.frontend.protocolHints[expectsProxyHeader].markValid()
	l.wheel.remove(&l.conns, c)
	named := a.Known()
	if !named {
		a = proxyproto.Addrs{Client: l.peerOf(h.fd)}
	}
	c.phase, c.client = phaseConnecting, a.Client.Addr()
	if named && !l.admitNamedClient(c) {
		return
	}
	l.beginConnect(c, a, early)
}

// peerOf returns the address of a client.
func (l *loop) peerOf(fd int32) netip.AddrPort {
	if getpeername(fd, &l.addr) != 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(l.addr.peer())
}

// localOf returns the address that a client has connected to.
func (l *loop) localOf(fd int32) netip.AddrPort {
	if getsockname(fd, &l.addr) != 0 {
		return netip.AddrPort{}
	}
	return netip.AddrPortFrom(l.addr.peer())
}

// buildFirstData writes the first bytes for the server to the start of l.buf, and returns their
// length: the PROXY header, if configured, followed by early. early may lie anywhere in the first
// half of l.buf.
func (l *loop) buildFirstData(c *conn, a proxyproto.Addrs, early []byte) int {
	b := l.buf[bufferSize/2 : bufferSize/2]
	if c.frontend.sendsProxyHeader() {
		if !a.Local.IsValid() {
			a.Local = l.localOf(c.half[clientSide].fd)
		}
		b = proxyproto.Append(b, c.frontend.settings.Load().ProxyOut, a, nil)
	}
	return copy(l.buf, append(b, early...))
}

// appendEarlyData appends what the client has sent during the connect to the buffered PROXY header,
// so that both go out in one write. It does nothing if client data is buffered already.
func (l *loop) appendEarlyData(c *conn) {
	h := &c.half[clientSide]
	pd := h.pending
	if pd == nil || h.is(spoke) || pd.to == len(pd.buf) || !c.frontend.sendsProxyHeader() {
		return
	}
	n, err := recv(h.fd, pd.buf[pd.to:])
	if n <= 0 {
		h.noteReadResult(n, err)
		return
	}
	h.read += uint64(n)
	h.flags |= spoke
	if pd.to += n; pd.to < len(pd.buf) {
		h.shortRead()
	}
}
