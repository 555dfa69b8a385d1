package proxy

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"time"

	"pen/proxy/internal/certs"
)

// handshakeTimeout is the total time for one handshake. slowClients cuts it short in a flood.
const handshakeTimeout = 5 * time.Second

// cpuLimiter is a semaphore that limits how many handshakes compute at once, so that a flood of
// them leaves CPU for established connections. A handshake releases it while waiting for its peer.
type cpuLimiter chan struct{}

func (c cpuLimiter) acquire() { c <- struct{}{} }
func (c cpuLimiter) release() { <-c }

// tlsHandshake runs the server-side handshake on a client's connection. The caller must close bare,
// whatever the outcome.
func (c *netConn) tlsHandshake(t *certs.Store, bare net.Conn) (*tls.Conn, error) {
	f := c.frontend
	el := f.handshakes.add(c.reset, f.maxSlowClients())
	under := newTLSTransport(bare, c.engine.handshakeCPU)
	if protocols := f.protocols.Load(); protocols != nil {
		under.protocols = *protocols
	}
	under.hello = helloCopies.Get().(*helloCopy)
	_ = bare.SetDeadline(time.Now().Add(handshakeTimeout))
	conn := tls.Server(under, t.Config)
	under.cpu.acquire()
	err := conn.Handshake()
	under.cpu.release()
	if err != nil && under.hello.hasFinalDot() {
		err = errFinalDot
		f.logFinalDot(c.client)
	}
	under.hello.release()
	under.cpu, under.hello = nil, nil
	if f.handshakes.remove(el) {
		return nil, errCrowded
	}
	if err != nil {
		return nil, err
	}
	return conn, bare.SetDeadline(time.Time{})
}

var errCrowded = errors.New("too slow while many wait")

// handshakeCause maps a handshake error to its Cause.
func handshakeCause(err error) Cause {
	switch {
	case errors.Is(err, errCrowded):
		return HandshakeCrowded
	case errors.Is(err, certs.ErrNoCertificate):
		return NoCertificate
	case timedOut(err):
		return HandshakeTimeout
	}
	return HandshakeFailed
}

// timedOut reports whether err is a network timeout.
func timedOut(err error) bool {
	ne, ok := errors.AsType[net.Error](err)
	return ok && ne.Timeout()
}

// terminateTLS runs the handshake and switches the client side to TLS. It reports whether the
// handshake succeeded.
func (c *netConn) terminateTLS(t *certs.Store) bool {
	f := c.frontend
	conn, err := c.tlsHandshake(t, c.conns[clientSide])
	if err != nil {
		c.setCause(f.reject(handshakeCause(err), c.client))
		c.engine.debugConn("no handshake", f, c.number, c.client, slog.Any("err", err))
		f.logHint(expectsTLS, c.client, tlsHint(err))
		return false
	}
	f.protocolHints[expectsTLS].markValid()
	if t.IsChallenge(conn) {
		c.setCause(ACMEChallenge)
		return false
	}
	c.mu.Lock()
	c.conns[clientSide], c.clientTLS = conn, conn
	c.mu.Unlock()
	return true
}
