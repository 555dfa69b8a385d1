package health

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/wait"
)

// Plan is how one server is watched.
type Plan struct {
	Check    *Check
	Server   *Server
	Interval time.Duration // from one check to the next
	Timeout  time.Duration // for one of them
	Rise     int           // consecutive passes that bring a server up
	Fall     int           // consecutive failures that take a server down
	Down     bool          // the initial status
	Due      time.Time     // unless a check has begun since then, one is made at once
	// ObserveOnly means that another node decides whether the server is down, as for the checks of a
	// standby. Results are reported but do not change the status. When the rehearsal ends, Down
	// applies again and its last results count towards Rise or Fall, so one more like them can
	// decide.
	ObserveOnly bool
	// FastInterval replaces Interval while the last result contradicts the status; 0: a quarter of it.
	// With ObserveOnly it applies only after a failure of a server that is up, and 0 means Interval.
	FastInterval time.Duration
	// ProbeClientPort, if not nil, tests whether the server accepts connections at the port of its
	// clients. It is called after a failed check that may mean a replica, and has its own Timeout.
	ProbeClientPort func(context.Context) error
}

// Result is what a check has found.
type Result struct {
	Err         error     // why it failed; nil: it passed
	Down        bool      // the server's status now
	Changed     bool      // this result changed the status
	ObserveOnly bool      // see Plan.ObserveOnly
	Began       time.Time // when the check began
}

// maxRunning bounds how many checks are under way at once, for all servers.
const maxRunning = 512

// fewServers is how many servers may be checked at the same moments, which saves wake-ups. More
// drift apart by a random part of their interval.
const fewServers = 16

// firstPause separates the first checks of new servers.
const firstPause = 2 * time.Millisecond

// ObserveOnlyPause replaces firstPause in a rehearsal, where nothing waits for the results. The
// interval should be at least this times the number of servers.
const ObserveOnlyPause = 20 * time.Millisecond

// A Monitor checks servers periodically; K identifies a server. It spreads many checks over the
// interval and uses the monotonic clock.
type Monitor[K comparable] struct {
	report func(K, Result)
	wake   wait.Signal // wakes Run
	checks sync.WaitGroup
	tries  atomic.Int64 // checks in progress that Try has started

	mu      sync.Mutex // guards the rest
	all     map[K]*watch[K]
	next    queue[K] // the servers that are waiting for their next check
	running int
	figures Figures

	polled polledChecks[K] // owned by Run
}

// Figures are what a monitor has counted.
type Figures struct {
	Checks uint64 // that have come to a result
	Failed uint64 // of these
	Unable uint64 // that could not be made
	Late   uint64 // that had to wait because too many were under way
}

// watch is one server.
type watch[K comparable] struct {
	key K
	Plan
	nextCheck time.Time
	at        int // in the queue; -1: it is being checked
	late      bool
	ended     bool

	began time.Time // of the check that is under way
	now   Plan      // the plan of that check

	passed bool // there was a result, and the last one was good
	failed bool // the last result
	streak int  // consecutive results like it

	pause atomic.Pointer[loginPause] // nil: the last check did no harm
}

// NewMonitor returns a Monitor that calls report with each result. A server's next check waits
// until report has returned.
func NewMonitor[K comparable](report func(K, Result)) *Monitor[K] {
	return &Monitor[K]{report: report, wake: wait.NewSignal(), all: map[K]*watch[K]{}}
}

// Set says which servers are watched from now on. Servers that were already watched keep their state.
func (m *Monitor[K]) Set(plans map[K]Plan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, w := range m.all {
		if _, stays := plans[key]; !stays {
			delete(m.all, key)
			w.ended = true
			w.endPause()
			if w.at >= 0 {
				heap.Remove(&m.next, w.at)
			}
		}
	}
	var begin []*watch[K] // servers that are new, or whose check has changed
	for key, p := range plans {
		w := m.all[key]
		if w == nil {
			w = &watch[K]{key: key, at: -1}
			m.all[key] = w
			heap.Push(&m.next, w)
			begin = append(begin, w)
		} else {
			other := p.Check.String() != w.Check.String()
			if other {
				w.streak = 0
			}
			if other || p.Server.Login != w.Server.Login {
				w.endPause()
			}
			if other || p.ObserveOnly != w.ObserveOnly || p.Due.After(w.Due) {
				begin = append(begin, w)
			}
			if !p.ObserveOnly && !w.ObserveOnly {
				p.Down = w.Down
			}
		}
		w.Plan = p
		if latest := time.Now().Add(p.Interval); w.at >= 0 && w.nextCheck.After(latest) {
			w.nextCheck = latest
			heap.Fix(&m.next, w.at)
		}
	}
	m.spread(begin)
	m.wake.Send()
}

// spread schedules the first of these servers at once and staggers the others within their
// interval.
func (m *Monitor[K]) spread(all []*watch[K]) {
	now := time.Now()
	for i, w := range all {
		pause := firstPause
		if w.ObserveOnly {
			pause = ObserveOnlyPause
		}
		w.nextCheck = now.Add(min(pause, w.Interval/time.Duration(len(all))) * time.Duration(i))
		if w.at >= 0 {
			heap.Fix(&m.next, w.at)
		}
	}
}

// Figures returns what was counted.
func (m *Monitor[K]) Figures() Figures {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.figures
}

// Run checks what is due until ctx ends, and then waits for what is under way.
func (m *Monitor[K]) Run(ctx context.Context) {
	defer m.checks.Wait()
	defer m.polled.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-timer.C:
		}
		m.advancePolled()
		expired, wait := m.popExpired()
		for _, w := range expired {
			m.start(ctx, w)
		}
		if m.polled.any() {
			wait = minWakeInterval
		}
		if wait > 0 {
			timer.Reset(wait)
		} else {
			timer.Stop()
		}
	}
}

// minWakeInterval is the shortest sleep of Run, so that a thousand checks a second do not wake the
// process a thousand times.
const minWakeInterval = 10 * time.Millisecond

// popExpired returns the servers that are due, and the time until the next one is. A wait of 0
// means that only a finished check or a call of Set can bring more.
func (m *Monitor[K]) popExpired() (expired []*watch[K], wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for len(m.next) > 0 {
		w := m.next[0]
		if wait = w.nextCheck.Sub(now); wait > 0 {
			return expired, max(wait, minWakeInterval)
		}
		if m.running >= maxRunning {
			if !w.late {
				w.late = true
				m.figures.Late++
			}
			return expired, 0
		}
		heap.Pop(&m.next)
		m.running++
		w.began = now
		w.now = w.Plan
		expired = append(expired, w)
	}
	return expired, 0
}

// start begins a check.
func (m *Monitor[K]) start(ctx context.Context, w *watch[K]) {
	mayBlock := w.now.ProbeClientPort != nil
	if mayBlock || !m.startPolled(w) {
		m.checks.Go(func() { m.check(ctx, w) })
	}
}

// check makes one check and reports its result.
func (m *Monitor[K]) check(ctx context.Context, w *watch[K]) {
	done, err := w.now.Check.acquireProgramSlot(ctx, w.now.Timeout)
	if err == nil {
		err = m.runUnlessPaused(ctx, w)
		done()
		err = w.now.ruleOutReplica(ctx, err)
	}
	if r, counts := m.evaluate(w, err); counts {
		m.report(w.key, r)
	}
	m.reschedule(w)
	m.wake.Send()
}

// reschedule finishes a check and schedules the server's next one.
func (m *Monitor[K]) reschedule(w *watch[K]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running--
	if w.ended {
		return
	}
	pause := w.currentInterval()
	if len(m.all) <= fewServers {
		// Ten steps of this grid are the mean of the random pause.
		pause = w.began.Add(pause).Truncate(pause / 200 * 19).Sub(w.began)
	} else {
		pause -= rand.N(pause/10 + 1)
	}
	if w.began.Before(w.Due) {
		pause = 0
	}
	w.nextCheck = w.began.Add(pause)
	w.late = false
	heap.Push(&m.next, w)
}

// queue is a min-heap of servers by due time.
type queue[K comparable] []*watch[K]

func (q queue[K]) Len() int           { return len(q) }
func (q queue[K]) Less(i, j int) bool { return q[i].nextCheck.Before(q[j].nextCheck) }

func (q queue[K]) Swap(i, j int) {
	q[i], q[j] = q[j], q[i]
	q[i].at, q[j].at = i, j
}

func (q *queue[K]) Push(w any) {
	one := w.(*watch[K])
	one.at = len(*q)
	*q = append(*q, one)
}

func (q *queue[K]) Pop() any {
	last := len(*q) - 1
	w := (*q)[last]
	(*q)[last], *q = nil, (*q)[:last]
	w.at = -1
	return w
}
