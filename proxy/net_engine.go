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

// netEngine moves bytes with a goroutine for each direction, through Go's own
// poller. It is what serves where there are no event loops of ours, and does
// what they do, slower: it copies, and an idle connection costs its stacks and
// buffers. Three things package net does not offer: the length of the backlog is
// the system's, a listener can not take its place beside another one on an
// overlapping address, and a client that leaves before it has a server is not
// noticed until then. A listener that moves does not wait for places for those
// in its backlog. A node that stands by resets those who come, where the loops
// leave them without an answer. And the address of a listener has to be there.
//
// It is built everywhere, so that its tests run everywhere.
type netEngine struct {
	*engineShare
	handshakeCPU cpuLimiter // of handshakes

	headTime    time.Duration // as the constant, less in tests
	discardTime time.Duration // discardTimeout, less in tests

	// onHalfClosed is told of a connection whose client has ended its stream, and on which nothing
	// moves; it may be told again. onFree, began and ended are called when there may be a place
	// again at a service, when a connection has begun that no listener has accepted, and when any
	// has gone. nil: the listeners here are told, and nobody.
	onHalfClosed func(*netConn)
	onFree       func(*frontend)
	onBegin      func() // a connection that nobody has accepted
	onEnd        func()

	// toLoop offers a client of HTTP/1 after its handshake, and reports whether a loop takes it. nil: there are none.
	toLoop func(*netConn, *state.HTTP) bool

	ready chan struct{} // closed when it serves for the first time

	mu        sync.Mutex // guards the rest
	ctx       context.Context
	standby   bool // who comes is turned away
	listeners map[*netListener]bool
	conns     map[*netConn]bool
	closing   int           // retired listeners that still take clients in
	emptied   chan struct{} // closed when all of that is gone; nil: nobody waits

	standbyMu sync.Mutex     // held while standing changes
	work      sync.WaitGroup // accept loops and connections
}

func newNetEngine(share *engineShare) *netEngine {
	return &netEngine{
		engineShare: share, standby: share.opts.Standby,
		listeners: map[*netListener]bool{}, conns: map[*netConn]bool{},
		ready:        make(chan struct{}),
		handshakeCPU: make(cpuLimiter, runtime.NumCPU()), headTime: headTimeout, discardTime: discardTimeout,
	}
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

// start serves, until finish.
func (e *netEngine) start(ctx context.Context) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ctx = ctx
	close(e.ready)
	for ln := range e.listeners {
		e.startAccept(ln)
	}
}

// stop ends all connections and returns when none is left. What is in hand may be taken
// until then.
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
}

// enterStandby resets every connection, and everybody who comes from now on. It returns
// when no connection is left.
func (e *netEngine) enterStandby() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.mu.Lock()
	e.standby = true
	for c := range e.conns {
		c.setCause(NodeStandsBy)
		if c.pooled {
			continue // ends with its client, who must not take that for an answer
		}
		if c.reset(); !c.idler {
			c.frontend.resetByStandby.Add(1)
		}
	}
	e.mu.Unlock()
	e.waitIdle(context.Background())
}

// isStandby reports whether the engine stands by.
func (e *netEngine) isStandby() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.standby
}

// buffersInUse returns the pipes and buffers in use, of which this engine has none.
func (e *netEngine) buffersInUse() (pipes, buffers int) { return 0, 0 }

// add takes a connection in, and has serve serve it unless that is nil. It reports whether the
// engine serves.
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

// notifyIdle tells who waits in idle. The caller holds mu.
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

// visit looks at the connections of f.
func (e *netEngine) visit(f *frontend, look func(visitedConn, *visitResult)) []visitResult {
	var r visitResult
	for _, c := range e.connsOf(f) {
		look(c, &r)
	}
	return []visitResult{r}
}
