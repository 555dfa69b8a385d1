package proxy

import (
	"bytes"
	"crypto/tls"
	"errors"
	"log/slog"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/proxyproto"
	"pen/proxy/internal/sock"
)

// beginClientHandshake terminates the TLS of a client whose address is known. early is what has been
// read of its handshake already, and waited is how long that took.
func (l *loop) beginClientHandshake(c *conn, store *certs.Store, addrs proxyproto.Addrs, early []byte, waited time.Duration) {
	if why, refused := c.frontend.refusesAtAccept(c.client); refused {
		l.closeWithCause(c, why)
		return
	}
	h := &handshake{
		side: clientSide, timeout: l.engine.handshakeTime, socket: new(tlsSocket),
		entry: c.frontend.policy, waited: waited,
		newConn: func(t *tlsTransport) *tls.Conn { return tls.Server(t, store.Config) },
		done: func(c *conn, h *handshake, err error) {
			c.frontend.noteOffer(store, h.offer, c.client, err)
			if err == nil && h.answer != nil {
				h.socket.proof = certs.NewProof(h.question, h.answer)
			}
			switch {
			case err != nil:
				l.rejectHandshake(c, h.hello, err)
			case store.IsChallenge(h.socket.conn):
				l.closeWithCause(c, ACMEChallenge)
			// The certificate may have been revoked during the handshake, when the sweep for revoked
			// clients does not find the connection.
			case l.isRevoked(c):
				l.rejectHandshake(c, h.hello, certs.ErrRevoked)
			case l.moveToEntry(c):
				c.frontend.protocolHints[expectsTLS].markValid()
				l.serveClient(c, addrs, nil)
			}
		},
	}
	if protocols := c.frontend.protocols.Load(); protocols != nil {
		h.protocols = *protocols
	}
	h.socket.transport.received = bytes.Clone(early)
	c.phase = phaseHandshake
	l.runHandshake(c, h)
}

// proofOf returns what the client of c has answered when it was asked for a certificate, or nil.
func (l *loop) proofOf(c *conn) *certs.Proof {
	if s := l.clientTLS(c); s != nil {
		return s.proof
	}
	return nil
}

// DemandFor implements certs.Conn.
func (t *tlsTransport) DemandFor(name string) *certs.Demand { return t.handshake.entry.DemandFor(name) }

// Answered implements certs.Conn.
func (t *tlsTransport) Answered(q certs.Question, answer *tls.ConnectionState) {
	t.handshake.question = q
	t.handshake.answer = answer
}

// rejectHandshake closes a client whose handshake has failed. hello is its first input.
func (l *loop) rejectHandshake(c *conn, hello []byte, err error) {
	f, why := c.frontend, HandshakeFailed
	switch {
	case errors.Is(err, errCrowded):
		why = HandshakeCrowded
		sock.ResetOnClose(c.half[clientSide].fd)
	case errors.Is(err, certs.ErrNoCertificate):
		why = NoCertificate
	case errors.Is(err, certs.ErrRevoked):
		why = Revoked
	case timedOut(err):
		why = HandshakeTimeout
	case hasFinalDot(hello):
		err = errFinalDot
		f.logFinalDot(c.client)
	}
	l.engine.debugConn("no handshake", f, int(c.number), c.client, slog.Any("err", err))
	f.logRefusedCertificate(c.client, err)
	f.logHint(expectsTLS, c.client, tlsHint(err, hello))
	l.closeWithCause(c, f.reject(why, c.client))
}
