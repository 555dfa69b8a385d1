package proxy

import "pen/proxy/internal/proxyproto"

// What a client has sent before its server is there goes out with the end of that handshake,
// behind the header that the server may want.

// earlyDataSize is how much of what a client has sent already is read before its
// server is connected to.
const earlyDataSize = 1 << 10

// readEarlyData reads what the client has sent with the handshake, if anything. It would
// be read a moment later anyway; read now, it can go out to the server together
// with the end of that handshake, which saves both a packet. Until then it is
// held, whichever server it goes to in the end. The client is not being watched
// yet: that begins with a report of what there is to read. The first n bytes of the
// buffer go before. Who is told of requests wants each in one piece, and with the
// server: then nothing is read yet.
func (l *loop) readEarlyData(c *conn, n int) {
	h := &c.half[clientSide]
	if n < earlyDataSize && l.onRequest == nil {
		if m, _ := recv(h.fd, l.buf[n:earlyDataSize]); m > 0 {
			if l.dump != DumpOff {
				l.dumpData(c, clientSide, l.buf[n:n+m])
			}
			h.read += uint64(m)
			h.flags |= spoke
			n += m
		}
	}
	if n > 0 {
		h.pending = l.pool.store(l.buf[:n])
	}
}

// buildFirstData puts what goes to the server first to the beginning of the loop's buffer:
// the header, if servers want one, and what the client has sent already. It returns
// the length of both together. What came early lies anywhere in the first half.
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

// appendEarlyData adds what the client has sent by now to the header for its server, which
// goes out next: so both go together. Where some of it goes with the header anyway,
// nothing would be saved.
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

// reportEarlyData tells what the client had sent with its header. What is held before that is
// the header for the server.
func (l *loop) reportEarlyData(c *conn) {
	if h := &c.half[clientSide]; h.pending != nil && h.read > 0 {
		pd := h.pending
		l.reportRequest(c, pd.buf[pd.to-int(h.read):pd.to])
	}
}
