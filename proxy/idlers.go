package proxy

import (
	"context"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/proxy/internal/wait"
	"pen/state"
)

// idlers are connections to the servers of a service that are kept open for no
// client: they hold a line, or the idle server behind it, awake. As with the original
// they are chosen in turn, whatever else chooses servers, count as connections in
// every figure and limit, and are never given to a client: what a server has said to
// one is thrown away, and a client could not be told.
//
// They are relayed by goroutines on every system.
type idlers struct {
	wakeup wait.Signal  // asks the keeper for a look; room for one
	open   atomic.Int64 // to how many the server has answered

	mu  sync.Mutex // guards the rest
	all []*netConn // the oldest first
}

// idlerPause is how long the keeper waits before it replaces what has ended: a server
// that ends each of them at once is not asked all the time.
const idlerPause = time.Second

// keepIdlers keeps as many as the settings want, until ctx ends. Lowering is at once.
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

// idlersOf is how many a service should have now: none on a node that stands by, or
// where nobody can come in, and no more than half the places.
func (p *Proxy) idlersOf(f *frontend) int {
	settings := f.settings.Load()
	if settings.Idlers <= 0 || settings.Protocol != state.TCP || !f.hasClients() || !p.serving() {
		return 0
	}
	return min(settings.Idlers, settings.ConnMax/2)
}

// wakeIdlers has every keeper look.
func (p *Proxy) wakeIdlers() {
	for _, f := range *p.frontends.Load() {
		f.idlers.wakeup.Send()
	}
}

// trimIdlers closes what is too much, the latest first, and those whose server is not
// one any more. It returns how many are missing.
func (f *frontend) trimIdlers(want int) (missing int) {
	cfg := f.config.Load()
	var surplus []*netConn
	f.idlers.mu.Lock()
	f.idlers.all = slices.DeleteFunc(f.idlers.all, func(c *netConn) bool {
		if c.serverConfigured(cfg) {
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

// serverConfigured reports whether the server that c is at still has its slot.
func (c *netConn) serverConfigured(cfg *serviceConfig) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server == nil {
		return true // between two attempts
	}
	slot := cfg.slot(c.server.index)
	return slot != nil && slot.server == c.server && slot.usable
}

// addIdlers begins so many, as long as there are places, descriptors and servers. The
// other half of pending_max is for clients.
func (e *netEngine) addIdlers(ctx context.Context, f *frontend, n int) {
	limit := int64(max(1, f.settings.Load().PendingMax/2))
	for range n {
		if f.pending.Load() >= limit || !e.addIdler(ctx, f) {
			return
		}
	}
}

// addIdler begins one. It reports whether it could.
func (e *netEngine) addIdler(ctx context.Context, f *frontend) bool {
	if e.admit(f) != shortOfNothing {
		return false
	}
	now := e.opts.Clock.At(time.Now())
	sel := f.selectForIdler(now)
	tg, ok := f.nextServer(&sel, noClient, now)
	if !ok {
		e.releaseAdmission(f)
		return false
	}
	number, _ := f.connNumbers.acquire()
	ctx, cancel := context.WithCancel(ctx)
	c := &netConn{engine: e, frontend: f, number: number, cancel: cancel, selection: sel, idler: true, server: tg.server}
	c.streamEnds[clientSide] = streamFinished
	if e.onBegin != nil {
		e.onBegin()
	}
	f.idlers.mu.Lock()
	f.idlers.all = append(f.idlers.all, c)
	f.idlers.mu.Unlock()
	if !e.add(c, func() { c.runIdler(ctx, tg) }) {
		f.cancelAttempt(tg.server)
		c.release()
		return false
	}
	return true
}

// runIdler connects and waits for the end. What the server says is counted, and no more.
func (c *netConn) runIdler(ctx context.Context, tg target) {
	defer c.release()
	if !c.connect(ctx, tg, true) {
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
