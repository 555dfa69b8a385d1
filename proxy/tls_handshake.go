package proxy

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"strings"
	"time"

	"pen/proxy/internal/certs"
	"pen/proxy/internal/http2"
	"pen/state"
)

// Limits on TLS handshakes.
const (
	handshakeTimeout = 5 * time.Second // total for one handshake
	maxHandshakes    = 1024            // concurrent ones per service before slow ones are dropped
	handshakeGrace   = time.Second     // how long one may take once that limit is exceeded
)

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
	under.protocols = f.config.Load().protocols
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

var httpProtocols = []string{http2.Protocol, "http/1.1"}

// clientProtocols returns the ALPN protocols offered to clients. HTTP/2 is offered by default only
// at a state level at which an operator can turn it off.
func clientProtocols(settings *state.Settings, level state.Level) []string {
	switch {
	case settings.Dummy:
	case settings.ALPN != "":
		return strings.Split(settings.ALPN, ",")
	case settings.HTTP.Heads && level >= 3:
		return httpProtocols
	}
	return nil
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
	c.mu.Lock()
	c.conns[clientSide], c.clientTLS = conn, conn
	c.mu.Unlock()
	return true
}
