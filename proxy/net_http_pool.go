package proxy

import (
	"context"
	"net"
	"sync"
	"time"

	"pen/proxy/internal/backend"
	"pen/proxy/internal/rawconn"
	"pen/state"
)

// netPool is the goroutine engine's serverPool.
type netPool struct {
	clock *state.Clock

	mu sync.Mutex // guards the rest
	serverPool[*netIdleConn]
	sweeper *time.Timer // nil while the pool is empty
}

// netIdleConn is a connection in a netPool. A goroutine reads from it, to notice its end.
type netIdleConn struct {
	net.Conn
	silent chan bool // gets whether that read has ended without input
}

func (p *netPool) init(share *engineShare) {
	p.clock, p.files = share.opts.Clock, &share.fileBudget
	p.close = func(c *netIdleConn) { withoutTLS(c.Conn).Close() }
}

// add is put for a connection without deadlines. work runs its goroutine.
func (p *netPool) add(key poolKey, conn net.Conn, v *backend.Server, sel backend.Selection, work *sync.WaitGroup) {
	c, now := &netIdleConn{conn, make(chan bool, 1)}, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.put(key, idleConn[*netIdleConn]{c, v, sel, now}, p.clock.At(now))
	if p.sweeper == nil {
		p.sweeper = time.AfterFunc(poolSweepEvery, p.sweepNow)
	}
	work.Go(func() {
		in := newConnReader(conn, false)
		data, err := in.read()
		in.release()
		silent := len(data) == 0 && timedOut(err)
		if c.silent <- silent; !silent {
			p.with(func() { p.remove(key, c) })
		}
	})
}

func (p *netPool) sweepNow() {
	p.with(func() {
		now := time.Now()
		if p.sweep(now, p.clock.At(now)); p.isEmpty() {
			p.sweeper = nil
		} else {
			p.sweeper.Reset(poolSweepEvery)
		}
	})
}

func (p *netPool) with(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

// get is take. It stops the connection's goroutine, which needs no lock for that.
func (p *netPool) get(key poolKey, x *httpExchange) (idleConn[*netIdleConn], bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.take(key, x, p.clock.At(time.Now()), func(c *netIdleConn) bool {
		bare := withoutTLS(c.Conn)
		_ = bare.SetReadDeadline(expiredDeadline)
		silent := <-c.silent
		_ = bare.SetReadDeadline(time.Time{})
		return silent && !rawconn.PeerEnded(bare) && isReusable(c.Conn)
	})
}

// connectOrReuse gets the request a connection to a server, and reports whether it did.
func (h *httpConn) connectOrReuse(ctx context.Context, mayReuse bool) bool {
	f, e := h.frontend, h.engine
	if h.stream != nil {
		defer h.stream.passTurn(nil)
		h.onSelected = h.stream.passTurn
		if h.stream.IsGRPC() { // offer both, so that a client cannot make a server's handshake fail
			h.serverProtocols = httpProtocols
		}
	}
	key, pooled := h.poolKey(f, nil)
	if key.owner != nil && mayReuse {
		if idle, ok := e.idleServers.get(key, &h.httpExchange); ok {
			h.selection = idle.selection
			return h.attachIdle(idle)
		}
	}
	h.selection = h.beginSelection(f, h.client, h.accessInfo.port, e.opts.Clock.At(time.Now()))
	v := h.nextServer(ctx)
	if key.server = v; v != nil && pooled && key.owner == nil && mayReuse {
		if idle, ok := e.idleServers.get(key, &h.httpExchange); ok {
			f.backend.Reusing(&h.selection, v, h.client, e.opts.Clock.At(time.Now()))
			e.connFreed(f)
			return h.attachIdle(idle)
		}
	}
	h.multiplexesServer = h.stream != nil && h.stream.IsGRPC()
	return h.connect(ctx, v)
}

func (h *httpConn) attachIdle(idle idleConn[*netIdleConn]) bool {
	h.setServer(idle.server)
	if h.noteSelected(idle.server); !h.setConnected(idle.conn.Conn) {
		h.frontend.backend.Release(idle.server)
		return false
	}
	if s, ok := idle.conn.Conn.(*grpcConn); ok {
		s.locked(s.client.Next)
	}
	h.reused, h.accessInfo.connected = true, h.accessInfo.elapsed(time.Now())
	h.touch()
	h.checkIdle()
	return true
}

// park moves the connection to the server into the pool, with its reservation. It reports whether it
// did.
func (h *httpConn) park() bool {
	key, pooled := h.poolKey(h.frontend, h.server)
	conn := h.conns[serverSide]
	if !pooled || !h.Reusable() || h.serverErr != nil || h.unsent || !isReusable(conn) {
		return false
	}
	h.mu.Lock()
	intact := !h.closed && !h.flushing
	if intact {
		h.clearOverdue()
		h.conns[serverSide], h.serverLeft = nil, true
	}
	h.mu.Unlock()
	if intact {
		_ = withoutTLS(conn).SetDeadline(time.Time{})
		h.engine.idleServers.add(key, conn, h.server, h.selection, &h.engine.work)
	}
	return intact
}

func isReusable(conn net.Conn) (yes bool) {
	s, ok := conn.(*grpcConn)
	if !ok {
		return true
	}
	s.locked(func() { yes = s.client.Reusable() })
	return yes
}
