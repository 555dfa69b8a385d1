package proxy

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/backend"
	"pen/state"
)

// idlers are the connections that the `idlers` setting keeps open to a service's servers without a
// client, to keep a link or an idle server awake. As in the original pen, they use round robin
// whatever the balancing method, and count as connections in all statistics and limits. They are
// never handed to a client, because what the server has sent on them is discarded.
//
// They run on goroutines on every platform.
type idlers struct {
	wakeup wait.Signal  // wakes keepIdlers
	open   atomic.Int64 // how many are connected

	mu  sync.Mutex // guards the rest
	all []*netConn // the oldest first
}

// idlerPause is how long keepIdlers waits before it replaces idlers that have ended, so that a
// server that closes them at once is not flooded with connects.
const idlerPause = time.Second

// keepIdlers maintains the configured number of idlers until ctx ends. Surplus ones are closed at
// once.
func (p *Proxy) keepIdlers(ctx context.Context, f *frontend) {
	e := p.engine.goroutineEngine()
	select {
	case <-e.ready:
	case <-ctx.Done():
		return
	}
	pause := time.NewTimer(0)
	defer pause.Stop()
	early := true
	for {
		missing := f.trimIdlers(p.idlersOf(f))
		if missing > 0 && !early {
			e.addIdlers(ctx, f, missing)
			pause.Reset(idlerPause)
			early = true
		}
		select {
		case <-ctx.Done():
			f.trimIdlers(0)
			return
		case <-f.idlers.wakeup:
		case <-pause.C:
			early = false
		}
	}
}

// idlersOf returns how many idlers a service should have now: at most half of conn_max, and none on
// a standby or if the service has neither a listener nor a route to it.
func (p *Proxy) idlersOf(f *frontend) int {
	settings := f.settings.Load()
	if settings.Idlers <= 0 || settings.Protocol != state.TCP || !f.hasClients() || !p.serving() {
		return 0
	}
	return min(settings.Idlers, settings.ConnMax/2)
}

// wakeIdlers makes every service recheck its number of idlers.
func (p *Proxy) wakeIdlers() {
	for _, f := range *p.frontends.Load() {
		f.idlers.wakeup.Send()
	}
}

// trimIdlers closes the idlers beyond want, newest first, and those whose server was removed. It
// returns how many are missing.
func (f *frontend) trimIdlers(want int) (missing int) {
	var surplus []*netConn
	f.idlers.mu.Lock()
	f.idlers.all = slices.DeleteFunc(f.idlers.all, func(c *netConn) bool {
		if c.serverConfigured() {
			return false
		}
		surplus = append(surplus, c)
		return true
	})
	if n := len(f.idlers.all); n > want {
		surplus = append(surplus, f.idlers.all[want:]...)
		clear(f.idlers.all[want:])
		f.idlers.all = f.idlers.all[:want]
	}
	missing = want - len(f.idlers.all)
	f.idlers.mu.Unlock()
	for _, c := range surplus {
		c.close()
	}
	return missing
}

// serverConfigured reports whether c's server is still configured and usable.
func (c *netConn) serverConfigured() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server == nil {
		return true // between two attempts
	}
	return c.frontend.backend.Server(c.server.Index()) == c.server
}

// addIdlers starts up to n idlers, while connection slots, descriptors and servers are available.
// It leaves half of pending_max for clients.
func (e *netEngine) addIdlers(ctx context.Context, f *frontend, n int) {
	limit := max(1, f.settings.Load().PendingMax/2)
	for range n {
		if f.backend.Pending() >= limit || !e.addIdler(ctx, f) {
			return
		}
	}
}

// addIdler starts one idler, and reports whether it could.
func (e *netEngine) addIdler(ctx context.Context, f *frontend) bool {
	if e.admit(f) != shortOfNothing {
		return false
	}
	now := e.opts.Clock.At(time.Now())
	sel := f.backend.SelectForIdler(now)
	v, ok := f.backend.NextNow(&sel, netip.Addr{}, now)
	if !ok {
		e.releaseAdmission(f)
		return false
	}
	number, _ := f.connNumbers.acquire()
	ctx, cancel := context.WithCancel(ctx)
	c := &netConn{engine: e, frontend: f, number: number, cancel: cancel, selection: sel, idler: true, server: v}
	c.streamEnds[clientSide] = streamFinished
	if e.onBegin != nil {
		e.onBegin()
	}
	f.idlers.mu.Lock()
	f.idlers.all = append(f.idlers.all, c)
	f.idlers.mu.Unlock()
	if !e.add(c, func() { c.runIdler(ctx, v) }) {
		f.backend.Cancel(v)
		c.release()
		return false
	}
	return true
}

// runIdler connects and waits for the connection to end. Server data is counted and discarded.
func (c *netConn) runIdler(ctx context.Context, v *backend.Server) {
	defer c.release()
	if !c.connect(ctx, v) {
		return
	}
	f := c.frontend
	f.idlers.open.Add(1)
	defer f.idlers.open.Add(-1)
	c.mu.Lock()
	conn := c.conns[serverSide]
	c.mu.Unlock()
	c.discard(conn)
}

func (c *netConn) discard(conn net.Conn) {
	buf := make([]byte, 512)
	for {
		n, err := conn.Read(buf)
		if n > 0 {
			c.dumpData(serverSide, buf[:n])
		}
		c.read[serverSide].Add(uint64(n))
		if err != nil {
			return
		}
	}
}

// remove takes an idler off the list when it has ended.
func (i *idlers) remove(c *netConn) {
	i.mu.Lock()
	i.all = slices.DeleteFunc(i.all, func(other *netConn) bool { return other == c })
	i.mu.Unlock()
	i.wakeup.Send()
}
