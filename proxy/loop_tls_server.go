package proxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
)

// beginServerHandshake makes the TLS handshake with the server that c has just connected to, and
// allows it as much time as a connect. Any PROXY header precedes the handshake. That header stays in
// the client's buffer until the handshake has succeeded, since the next server would need it.
func (l *loop) beginServerHandshake(c *conn, client *certs.Client) {
	settings, clientHalf, serverHalf := c.frontend.settings.Load(), &c.half[clientSide], &c.half[serverSide]
	config := client.Config(c.server.HostName(), c.server.String(), l.serverProtocols(c))
	h := &handshake{
		side: serverSide, timeout: c.selection.ConnectTimeout(settings), socket: new(tlsSocket),
		newConn: func(t *tlsTransport) *tls.Conn { return tls.Client(t, config) },
		done:    l.onServerHandshakeDone,
	}
	client.AvoidBlocking(config, &h.socket.transport)
	if clientHalf.is(isIdler) && !c.isQuery() {
		h.socket.transport.unsent = localProxyHeader(settings.ProxyOut, proxyproto.Addrs{
			Client: sock.LocalAddr(serverHalf.fd),
			Local:  sock.PeerAddr(serverHalf.fd),
		})
	} else if size := l.proxyHeaderSize(c); size > 0 {
		h.socket.transport.unsent = bytes.Clone(clientHalf.pending.data()[:size])
	}
	// TCP_NODELAY is set now. A plain socket can do without it for its first write, but here the
	// handshake's writes precede the first data.
	if settings.NoDelay && !serverHalf.is(noDelay) {
		serverHalf.flags |= noDelay
		sock.SetNoDelay(serverHalf.fd, true)
	}
	c.phase = phaseServerHandshake
	l.runHandshake(c, h)
}

func (l *loop) onServerHandshakeDone(c *conn, _ *handshake, err error) {
	if err != nil {
		l.connectFailed(c, serverHandshakeError(err))
		return
	}
	if c.half[clientSide].is(speaksHTTP) {
		if s := l.http.at(c.index).server; s != nil {
			s.tls = c.half[serverSide].tls
		}
	}
	l.dropProxyHeader(c)
	l.established(c)
}

// serverProtocols returns what is offered to the server of c by ALPN. Without `http` that is the
// protocol which pen has negotiated with the client, if any.
func (l *loop) serverProtocols(c *conn) []string {
	switch clientHalf := &c.half[clientSide]; {
	case c.half[serverSide].is(speaksHTTP2):
		// HTTP/1.1 is offered beside HTTP/2, so that a client cannot make the handshake fail with a
		// server that lacks HTTP/2.
		return httpProtocols
	case clientHalf.tls != nil && !clientHalf.is(speaksHTTP):
		if protocol := clientHalf.tls.conn.ConnectionState().NegotiatedProtocol; protocol != "" {
			return []string{protocol}
		}
	}
	return nil
}

// serverTLSError returns the TLS error that has ended the connection to c's server after the
// handshake, or nil. With TLS 1.3, even a missing client certificate shows only after the handshake.
func (c *conn) serverTLSError() error {
	s := c.half[serverSide].tls
	if s == nil ||
		s.readErr == nil ||
		errors.Is(s.readErr, io.EOF) ||
		errors.Is(s.readErr, io.ErrUnexpectedEOF) ||
		errors.Is(s.readErr, net.ErrClosed) {
		return nil
	}
	switch plainError(s.readErr).Error() { // package tls does not export the type of these alerts
	case "tls: no renegotiation":
		return errors.New("the server asks to renegotiate TLS, which pen does not do: turn off its request for client certificates")
	case "tls: certificate required":
		return errors.New("the server requires a client certificate, and pen presents none")
	}
	return s.readErr
}

// logServerTLSError logs the serverTLSError of c, if it has one. The client may see only a reset.
func (l *loop) logServerTLSError(c *conn) {
	if f, err := c.frontend, c.serverTLSError(); err != nil && c.server != nil && f.serverTLSLog.Allow(l.now, ownResponseLogEvery) {
		f.log.Warn("TLS to a server failed after the handshake", "service", f.name, c.server.Attrs(), "err", err)
	}
}
