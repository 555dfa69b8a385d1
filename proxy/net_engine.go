package proxy

import (
	"context"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"pen/state"
)

// netEngine is the goroutine engine: it relays with one goroutine per direction, on Go's own
// poller. It serves TLS on Linux, and everything on other systems. It does what the loops do, but
// more slowly: it copies, and an idle connection costs its stacks and buffers. It differs from the
// loops in these ways, the first three because of package net:
//   - The backlog has the system's default length.
//   - A listener cannot be opened while another has an overlapping address.
//   - A client that leaves before it has a server is not noticed until it has one.
//   - A retired listener does not wait for capacity for the clients in its backlog.
//   - A standby resets new clients, where the loops leave them unanswered.
//   - A listener's address must be present on the machine.
//
// It is built on all systems, so that its tests run everywhere.
type netEngine struct {
	*engineShare
	handshakeCPU cpuLimiter // limits how many handshakes compute at once

	headTime    time.Duration // headTimeout, less in tests
	discardTime time.Duration // discardTimeout, less in tests

	// Callbacks into the loop engine; nil where there is none. onHalfClosed is called, possibly
	// repeatedly, for an idle connection whose client has half-closed. onFree is called when a
	// service may have capacity again; if it is nil, this engine's listeners are woken. onBegin is
	// called for a new connection that no listener accepted, and onEnd for the end of any
	// connection.
	onHalfClosed func(*netConn)
	onFree       func(*frontend)
	onBegin      func() // not for accepted connections
	onEnd        func()

	// toLoop offers an HTTP client to the loops after its handshake, and reports whether one took
	// it. It is nil where there are no loops.
	toLoop func(*netConn, *state.HTTP) bool

	ready chan struct{} // closed when it serves for the first time

	mu        sync.Mutex // guards the rest
	ctx       context.Context
	standby   bool // new clients are reset
	listeners map[*netListener]bool
	conns     map[*netConn]bool
	closing   int           // retired listeners that are still accepting
	emptied   chan struct{} // closed when conns and closing reach 0; nil: no waiter

	idleServers netPool

	standbyMu sync.Mutex     // held while standby changes
	work      sync.WaitGroup // accept loops and connections
}

func newNetEngine(share *engineShare) *netEngine {
	e := &netEngine{
		engineShare: share, standby: share.opts.Standby,
		listeners: map[*netListener]bool{}, conns: map[*netConn]bool{},
		ready:        make(chan struct{}),
		handshakeCPU: make(cpuLimiter, runtime.NumCPU()), headTime: headTimeout, discardTime: discardTimeout,
	}
	e.idleServers.init(share)
	return e
}

// run serves until ctx ends and closes all connections.
func (e *netEngine) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	e.start(ctx)
	<-ctx.Done()
	e.stop(time.Now().Add(exitFlushTimeout))
	return nil
}

// start starts serving, until stop is called.
func (e *netEngine) start(ctx context.Context) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ctx = ctx
	close(e.ready)
	for ln := range e.listeners {
		e.startAccept(ln)
	}
}

// stop closes all connections and returns when none is left. Those still delivering buffered data
// at until are reset.
func (e *netEngine) stop(until time.Time) {
	e.mu.Lock()
	e.ctx = nil
	for ln := range e.listeners {
		ln.interruptAccept(time.Now())
	}
	e.mu.Unlock()
	e.flushAll()
	late := time.AfterFunc(time.Until(until), func() {
		for _, c := range e.allConns() {
			c.reset()
		}
	})
	defer late.Stop()
	e.waitIdle(context.Background())
	e.idleServers.with(e.idleServers.removeAll)
	e.work.Wait()
}

// flushAll begins to end all connections.
func (e *netEngine) flushAll() {
	for _, c := range e.allConns() {
		c.flushAndClose(ShutDown)
	}
}

// allConns returns the connections.
func (e *netEngine) allConns() []*netConn {
	e.mu.Lock()
	defer e.mu.Unlock()
	return slices.Collect(maps.Keys(e.conns))
}

// activate accepts clients from now on.
func (e *netEngine) activate() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.standby = false
	e.movedAway.Store(false)
}

// enterStandby resets every connection, and every new client from now on. It returns when no
// connection is left.
func (e *netEngine) enterStandby() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.mu.Lock()
	e.standby = true
	e.movedAway.Store(false)
	for c := range e.conns {
		c.setCause(NodeStandsBy)
		if c.isStream {
			continue // ends with its client, which must not get an error response
		}
		if c.reset(); !c.idler {
			c.frontend.resetByStandby.Add(1)
		}
	}
	e.mu.Unlock()
	e.waitIdle(context.Background())
	e.idleServers.with(e.idleServers.removeAll)
}

// isStandby reports whether the engine stands by.
func (e *netEngine) isStandby() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.standby
}

// buffersInUse returns the pipes and buffers in use, of which this engine has none.
func (e *netEngine) buffersInUse() (pipes, buffers int) { return 0, 0 }

// add registers a connection and runs serve, if not nil, on a new goroutine. It returns false if
// the engine is stopped or stands by.
func (e *netEngine) add(c *netConn, serve func()) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.ctx == nil || e.standby {
		return false
	}
	e.conns[c] = true
	if serve != nil {
		e.work.Go(serve)
	}
	return true
}

func (e *netEngine) remove(c *netConn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	delete(e.conns, c)
	e.notifyIdle()
}

// notifyIdle wakes the callers of waitIdle if nothing is left. The caller holds mu.
func (e *netEngine) notifyIdle() {
	if len(e.conns) == 0 && e.closing == 0 && e.emptied != nil {
		close(e.emptied)
		e.emptied = nil
	}
}

// waitIdle returns when there is no connection or ctx has ended.
func (e *netEngine) waitIdle(ctx context.Context) {
	for {
		e.mu.Lock()
		if len(e.conns) == 0 && e.closing == 0 {
			e.mu.Unlock()
			return
		}
		if e.emptied == nil {
			e.emptied = make(chan struct{})
		}
		emptied := e.emptied
		e.mu.Unlock()
		select {
		case <-emptied:
		case <-ctx.Done():
			return
		}
	}
}

// connsOf returns the connections of f.
func (e *netEngine) connsOf(f *frontend) (conns []*netConn) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for c := range e.conns {
		if c.frontend == f {
			conns = append(conns, c)
		}
	}
	return conns
}

// forEachConn calls look for each connection of f.
func (e *netEngine) forEachConn(f *frontend, look func(iteratedConn, *iterResult)) []iterResult {
	var r iterResult
	for _, c := range e.connsOf(f) {
		look(c, &r)
	}
	return []iterResult{r}
}
