package proxy

import (
	"context"
	"errors"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
)

// engine is the Linux engine: it runs the event loops, and a netEngine for TLS.
type engine struct {
	*engineShare
	origin time.Time // start of tick 1

	standby   atomic.Bool // no clients are accepted
	standbyMu sync.Mutex  // held while standby changes

	paused  atomic.Bool   // new clients wait in the backlog, see Pause
	serving chan struct{} // closed when the loops run

	drainTimeout time.Duration // backlogDrainTimeout, less in tests
	noLoops      bool          // tests only: the goroutine engine serves every client

	goroutines    *netEngine      // for clients that speak TLS
	goroutinesCtx context.Context // their context; set before the loops run
	netEvictor    netEvictor      // evicts their connections

	loops       atomic.Pointer[[]*loop] // while they run
	lastLoop    atomic.Uint32           // round-robin counter of handToLoop
	listeners   atomic.Pointer[map[int32]*listener]
	conns       atomic.Int64
	flowCount   atomic.Int64 // UDP flows; each uses a local port
	emptied     wait.Signal  // signalled when the last connection ends
	zones       zones
	flowBuffers flowBuffers
	flowOffers  flowOffers
	unprotected unprotected

	mu     sync.Mutex // guards what follows, and changes of listeners
	lastID int32
}

func newEngine(p *Proxy) *engine {
	e := &engine{engineShare: newEngineShare(&p.opts), origin: time.Now(), drainTimeout: backlogDrainTimeout, emptied: wait.NewSignal(), serving: make(chan struct{})}
	e.unprotected.inherited = wait.NewSignal()
	e.goroutines = newGoroutineEngine(e)
	e.netEvictor.liveness.withFD = withRawFD
	e.standby.Store(p.opts.Standby)
	e.paused.Store(p.opts.Paused)
	e.listeners.Store(&map[int32]*listener{})
	return e
}

// run runs the loops until ctx ends or one of them fails, and closes all
// connections.
func (e *engine) run(ctx context.Context) error {
	n := e.loopCount()
	if want := max(4, n+2); runtime.GOMAXPROCS(0) < want {
		runtime.GOMAXPROCS(want)
	}
	loops := make([]*loop, n)
	for i := range loops {
		l, err := newLoop(e, i)
		if err != nil {
			for _, l := range loops[:i] {
				l.free()
			}
			return err
		}
		loops[i] = l
	}
	secure, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	e.goroutinesCtx = secure
	e.goroutines.start(secure)
	e.loops.Store(&loops)
	for _, ln := range *e.listeners.Load() {
		ln.register(e)
	}
	var wg sync.WaitGroup
	failures := make(chan error, n)
	for _, l := range loops {
		wg.Go(func() { failures <- l.run() })
	}
	defer context.AfterFunc(e.draining, func() {
		for _, l := range loops {
			l.post((*loop).drainSessions)
		}
	})()
	close(e.serving)
	var err error
	select {
	case <-ctx.Done():
	case err = <-failures:
	}
	e.stopAccepting()
	until := time.Now().Add(exitFlushTimeout)
	e.goroutines.flushAll()
	for _, l := range loops {
		l.post(func(l *loop) { l.stop = true })
	}
	wg.Wait()
	e.goroutines.stop(until)
	e.loops.Store(nil)
	for _, ln := range *e.listeners.Load() {
		ln.mu.Lock()
		ln.registered = false
		ln.mu.Unlock()
	}
	for _, l := range loops {
		l.free()
	}
	for len(failures) > 0 {
		err = errors.Join(err, <-failures)
	}
	return err
}

// stopAccepting stops accepting for good. New clients get no reply, so they retransmit and may
// reach the next process.
func (e *engine) stopAccepting() {
	e.standbyMu.Lock()
	defer e.standbyMu.Unlock()
	e.standby.Store(true)
	for _, ln := range *e.listeners.Load() {
		ln.mu.Lock()
		ln.unregister(e)
		_ = ln.dropInKernel(dropAll) // on failure new clients are reset shortly
		ln.mu.Unlock()
	}
}

// loopCount returns how many loops there are, also before they run.
func (e *engine) loopCount() int {
	if e.opts.Loops > 0 {
		return e.opts.Loops
	}
	return runtime.NumCPU()
}

// runningLoops returns the loops, none if they do not run.
func (e *engine) runningLoops() []*loop {
	if loops := e.loops.Load(); loops != nil {
		return *loops
	}
	return nil
}

// listener returns the listener with that number, or nil.
func (e *engine) listener(id int32) *listener { return (*e.listeners.Load())[id] }

// updateListeners changes the listeners that loops see. The caller holds mu.
func (e *engine) updateListeners(change func(map[int32]*listener)) {
	all := maps.Clone(*e.listeners.Load())
	change(all)
	e.listeners.Store(&all)
}

// connClosed counts a connection that has ended.
func (e *engine) connClosed() {
	if e.conns.Add(-1) == 0 {
		e.emptied.Send()
	}
}

// waitIdle returns when there is no connection or ctx has ended.
func (e *engine) waitIdle(ctx context.Context) {
	callLoops(e, func(*loop) struct{} { return struct{}{} }) // retired listeners are closed by now
	for e.conns.Load() > 0 {
		select {
		case <-e.emptied:
		case <-ctx.Done():
			return
		}
	}
}

// tickAt returns the tick in which t lies.
func (e *engine) tickAt(t time.Time) tick { return tick(t.Sub(e.origin)/tickLength) + 1 }

// timeOf returns when a tick begins.
func (e *engine) timeOf(t tick) time.Time { return e.origin.Add(time.Duration(t-1) * tickLength) }
