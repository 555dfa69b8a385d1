package control

import (
	"net"
	"sync"
	"sync/atomic"
)

// httpGate admits connections to an HTTPServer: those that the access list permits, up to MaxConns
// at once. It counts each refusal.
type httpGate struct {
	HTTPOptions

	denied, full, failed atomic.Uint64 // as in HTTPCounters

	warnings LogLimiter
	places   chan struct{}
	stopped  <-chan struct{}
}

// gatedListener is a listener behind a gate.
type gatedListener struct {
	net.Listener
	gate *httpGate
}

// Accept returns an error only when the listener is closed.
func (l *gatedListener) Accept() (net.Conn, error) {
	g := l.gate
	failed := func(err error) {
		g.failed.Add(1)
		if g.warnings.Allow() {
			g.Log.Warn("accept on the "+g.What+" port", "err", err)
		}
	}
	for {
		c, err := Accept(l.Listener, g.stopped, failed)
		if err != nil {
			return nil, err
		}
		if !g.admit(c) {
			c.Close()
			continue
		}
		gated := &gatedConn{TCPConn: c.(*net.TCPConn), leave: sync.OnceFunc(func() { <-g.places })}
		if g.Wrap != nil {
			return g.Wrap(gated), nil
		}
		return gated, nil
	}
}

// admit reports whether a connection is allowed, and takes a slot for it if so.
func (g *httpGate) admit(c net.Conn) bool {
	from := c.RemoteAddr().(*net.TCPAddr).AddrPort().Addr().Unmap()
	if !g.Allow(from) {
		g.denied.Add(1)
		if g.warnings.Allow() {
			g.Log.Warn(g.What+": not from there", "client", from)
		}
		return false
	}
	select {
	case g.places <- struct{}{}:
		return true
	default:
		g.full.Add(1)
		return false
	}
}

// gatedConn is a connection that frees its slot when it is closed.
type gatedConn struct {
	*net.TCPConn // for CloseWrite, which net/http uses so that a peer can read an error reply
	leave        func()
}

func (c *gatedConn) Close() error {
	defer c.leave()
	return c.TCPConn.Close()
}
