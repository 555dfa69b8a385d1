package proxy

import (
	"fmt"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"pen/state"
)

// loop is one event loop: a thread with an epoll set of its own. A connection
// stays in the loop that accepted it, so that nothing of it needs a lock. All
// fields but those of the queue belong to the loop.
type loop struct {
	engine *engine
	index  int // among the loops, and of its socket at listeners of datagrams
	epoll  int32
	wakeup int32 // an eventfd

	events []unix.EpollEvent
	event  unix.EpollEvent // for registering
	addr   sockaddr
	buf    []byte

	now       time.Time  // when this turn began
	stateTime state.Time // the same
	tick      tick       // the same
	dump      Dump       // how traffic is dumped in this turn

	conns            slab
	queued           map[int32]*waitingClient // of conns
	hellos           map[int32]awaitedHello   // of conns in phaseClientHello
	secure           map[int32]*loopTLS       // of conns whose client speaksTLS
	flows            flows
	pendingEvictions int      // datagrams that wait for room in other loops
	packets          *packets // nil: none were carried yet
	memInfo          memoryInfo
	accessInfos      accessInfos
	http             httpStates
	requests         []byte // as they go on to a server, see parseRequests
	wheel            timerWheel
	pool             pool
	ready            []connRef // connections that used up their budget
	readyNext        []connRef // the other of two slices that take turns
	acceptQueue      []*listener
	acceptSpare      []*listener
	backoffs         []acceptBackoff

	drainingListeners []drainingListener

	halfClosedQueue evictionQueue[connRef] // who gives way first when all places are taken
	liveness        livenessCheck[connRef] // and after them who does not answer
	evictionCursor  int32                  // the place where that goes on

	// Who is told what passes, in this turn, and room for that.
	onRequest  func(*Request)
	onClose    func(*AccessRecord)
	requestBuf Request
	recordBuf  AccessRecord

	mu     sync.Mutex // guards the queue
	posted []func(*loop)
	ended  bool // nothing is taken any more
	stop   bool

	done chan struct{} // closed when the loop has ended
}

// connRef is a connection that has more to do, as it was then.
type connRef struct {
	index int32
	gen   uint32
}

// Events of what is no connection carry these instead of a place.
const (
	wakeupEvent   = -1
	listenerEvent = -2
)

const (
	maxEvents  = 256                  // taken at once
	rawWaitMax = 3 * time.Millisecond // for which the scheduler is not told, see wait
)

func newLoop(e *engine, index int) (*loop, error) {
	l := &loop{
		engine: e, index: index, epoll: -1, wakeup: -1, done: make(chan struct{}),
		events: make([]unix.EpollEvent, maxEvents), buf: make([]byte, bufferSize),
	}
	l.conns.free, l.queued = noConn, map[int32]*waitingClient{}
	l.hellos, l.secure = map[int32]awaitedHello{}, map[int32]*loopTLS{}
	l.liveness.withFD = l.withClientFD
	l.updateClock()
	l.wheel.init(l.tick)
	epoll, err := unix.EpollCreate1(unix.EPOLL_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("make an event loop: %w", err)
	}
	l.epoll = int32(epoll)
	wakeup, err := unix.Eventfd(0, unix.EFD_NONBLOCK|unix.EFD_CLOEXEC)
	if err != nil {
		l.free()
		return nil, fmt.Errorf("make an event loop: %w", err)
	}
	l.wakeup = int32(wakeup)
	l.event = unix.EpollEvent{Events: unix.EPOLLIN | unix.EPOLLET, Fd: wakeupEvent}
	if err := epollAdd(l.epoll, l.wakeup, &l.event); err != 0 {
		l.free()
		return nil, fmt.Errorf("make an event loop: %w", err)
	}
	return l, nil
}

// free gives back the loop's own descriptors.
func (l *loop) free() {
	for _, fd := range []int32{l.epoll, l.wakeup} {
		if fd >= 0 {
			closeFD(fd)
		}
	}
	for _, pi := range l.pool.pipes {
		l.closePipe(pi)
	}
	l.pool.pipes = nil
}

// run is the loop. It returns when it is told to stop, which is when nobody is accepted
// any more, after closing all its connections.
func (l *loop) run() (err error) {
	runtime.LockOSThread() // and never unlocked: the thread ends with the loop
	requestShortSlice()
	defer close(l.done)
	for !l.stop && err == nil {
		err = l.runOnce()
	}
	l.flushAll()
	l.mu.Lock()
	l.ended = true
	l.mu.Unlock()
	l.runPosted()
	l.closeDraining(func(drainingListener) bool { return true })
	l.conns.all(l.abort)
	return err
}

// flushAll ends all connections and gives their peers a moment to take what is in hand.
func (l *loop) flushAll() {
	l.conns.all(func(c *conn) { l.flushAndClose(c, ShutDown) })
	for until := l.now.Add(exitFlushTimeout); l.conns.used > 0 && l.now.Before(until); {
		if l.runOnce() != nil {
			return
		}
	}
}

// runOnce waits for something to do and does it.
func (l *loop) runOnce() error {
	n, err := l.wait()
	if err != 0 {
		return fmt.Errorf("wait for events: %w", err)
	}
	l.updateClock()
	for i := range l.events[:n] {
		l.dispatch(&l.events[i])
	}
	l.resumeReady()
	l.wheel.advance(&l.conns, l.tick, l.onTimer)
	if len(l.backoffs) > 0 {
		l.endBackoffs()
	}
	if len(l.drainingListeners) > 0 {
		l.acceptFromDraining()
	}
	if len(l.acceptQueue) > 0 {
		l.resumeAccept()
	}
	return nil
}

// wait waits for events. Most waits of a busy loop are short, and those are kept
// from the scheduler: it would hand the place of the thread to another and back,
// and its monitor would wake up all the time to see who is away.
func (l *loop) wait() (int, errno) {
	wait := l.waitTimeout()
	short := rawWaitMax
	if wait >= 0 {
		short = min(short, wait)
	}
	n, err := epollWaitRaw(l.epoll, l.events, short)
	if n != 0 || err != 0 || wait == short {
		return n, err
	}
	if wait > 0 {
		wait -= short
	}
	return epollWait(l.epoll, l.events, wait)
}

// updateClock looks at the clock.
func (l *loop) updateClock() {
	l.now = time.Now()
	l.stateTime = l.engine.opts.Clock.At(l.now)
	l.tick = l.engine.tickAt(l.now)
	w := l.engine.hooks.Load()
	l.onRequest, l.onClose = w.OnRequest, w.OnClose
	l.dump = Dump(l.engine.dump.Load())
}

// waitTimeout returns how long the loop may wait for events; negative: as long as
// it likes.
func (l *loop) waitTimeout() time.Duration {
	if len(l.ready) > 0 || len(l.acceptQueue) > 0 {
		return 0
	}
	wait := time.Duration(-1)
	if n, ok := l.wheel.next(); ok {
		wait = max(l.engine.timeOf(l.wheel.current+n).Sub(l.now), time.Millisecond)
	}
	if len(l.drainingListeners) > 0 && (wait < 0 || wait > backlogDrainEvery) {
		wait = backlogDrainEvery
	}
	for _, b := range l.backoffs {
		if left := max(b.until.Sub(l.now), time.Millisecond); wait < 0 || left < wait {
			wait = left
		}
	}
	return wait
}

// dispatch finds out whom an event is about. What is about a descriptor that
// was closed meanwhile, maybe by an event just before, carries an old generation.
func (l *loop) dispatch(ev *unix.EpollEvent) {
	switch ev.Fd {
	case wakeupEvent:
		var count [8]byte
		_, _ = unix.Read(int(l.wakeup), count[:])
		l.runPosted()
		return
	case listenerEvent:
		// New clients come after everything else: one of them may be a client
		// whose old connection ends in this same turn, and gives a place back.
		if ln := l.engine.listener(ev.Pad); ln != nil {
			l.queueAccept(ln)
		}
		return
	}
	side := int(ev.Fd & 1)
	if c := l.conns.at(ev.Fd >> 1); c != nil && c.phase != phaseFree && c.half[side].gen == uint32(ev.Pad) {
		l.handleEvent(c, side, ev.Events)
	}
}

// resumeReady gives those their next turn who used up their budget in the last one.
func (l *loop) resumeReady() {
	ready := l.ready
	l.ready, l.readyNext = l.readyNext[:0], ready
	for _, t := range ready {
		if c := l.conns.at(t.index); c.queued && c.half[clientSide].gen == t.gen {
			c.queued = false
			l.relay(c)
		}
	}
}
