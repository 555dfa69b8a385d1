package proxy

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"pen/proxy/internal/backend"
)

// selectServer starts server selection and connects. It reports whether a server has accepted.
func (c *netConn) selectServer(ctx context.Context) bool {
	c.selection = c.frontend.backend.Select(c.client, c.accessInfo.port, c.engine.opts.Clock.At(time.Now()))
	return c.connect(ctx, c.nextServer(ctx))
}

// connect tries servers, starting with v, which may be nil, until one accepts. It reports
// whether one did.
func (c *netConn) connect(ctx context.Context, v *backend.Server) bool {
	f, clock := c.frontend, c.engine.opts.Clock
	for ; v != nil; v = c.nextServer(ctx) {
		c.setServer(v)
		f.backend.Connecting(&c.selection, v, c.client, clock.At(time.Now()))
		c.noteSelected(v)
		conn, err := c.dialSelected(ctx, v)
		if err == nil && c.multiplexesServer {
			conn = newGRPCConn(conn, &c.engine.work)
		}
		now := clock.At(time.Now())
		if err == nil && c.setConnected(conn) {
			if c.datagrams {
				f.backend.FlowPlaced(v) // a UDP connect does not show that it is up
			} else {
				f.backend.Connected(v, now)
			}
			c.accessInfo.connected = c.accessInfo.elapsed(time.Now())
			c.engine.connFreed(f)
			c.touch()
			c.checkIdle()
			return true
		}
		c.setServer(nil)
		switch {
		case ctx.Err() != nil || err == nil:
			f.backend.Cancel(v)
			return false
		case isResourceError(err):
			f.backend.Cancel(v)
			if !c.idler {
				f.noResources.Add(1)
			}
			c.setCause(NoResources)
			return false
		case isPortInUse(err):
			f.backend.NoLocalPort(&c.selection, v, plainError(err))
		default:
			f.backend.Failed(v, plainError(err), now)
		}
	}
	c.noteNoServer(ctx)
	return false
}

func (c *netConn) noteSelected(v *backend.Server) {
	if c.onSelected != nil {
		c.onSelected(v)
	}
}

func (c *netConn) setServer(v *backend.Server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.server = v
}

// setConnected stores the connection to the server, and reports whether c is still open. If c was
// closed meanwhile the server is reset, so that it does not see a clean, empty stream.
func (c *netConn) setConnected(conn net.Conn) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		resetConn(conn)
		return false
	}
	c.conns[serverSide], c.open = conn, true
	return true
}

// isResourceError reports whether err means that this system has run out of something.
func isResourceError(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) ||
		errors.Is(err, syscall.ENOBUFS) || errors.Is(err, syscall.ENOMEM)
}
