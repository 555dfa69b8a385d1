package health

import (
	"container/heap"
	"context"
	"math/rand/v2"
	"sync"
	"time"
)

// Plan is how one server is watched.
type Plan struct {
	Check    *Check
	Server   *Server
	Interval time.Duration // from one check to the next
	Timeout  time.Duration // for one of them
	Rise     int           // checks in a row that a server which is down has to pass
	Fall     int           // checks in a row that one which is up has to fail
	Down     bool          // what is known when the watch begins
	// Rehearsal says that others decide whether the server is down. Results are told, and change
	// nothing. When that ends Down counts again, and the last results count as a row: the next one
	// that agrees with them decides.
	Rehearsal bool
}

// Result is what a check has found.
type Result struct {
	Err       error // why it failed; nil: the server is well
	Down      bool  // what is thought of the server now
	Changed   bool  // and was not before
	Rehearsal bool  // others think for this node
}

// maxRunning bounds how many checks are under way at once, for all servers.
const maxRunning = 512

// firstPause lies between the first checks of servers that are new.
const firstPause = 2 * time.Millisecond

// RehearsalPause lies between them where nobody waits for the verdicts. The interval should have room for
// as many of these as there are servers.
const RehearsalPause = 20 * time.Millisecond

// A Monitor watches servers, each of which has a key. Its checks are spread over the interval.
// It goes by the time that passes, not by the clock on the wall.
type Monitor[K comparable] struct {
	report func(K, Result)
	wake   chan struct{} // asks for a look; room for one
	checks sync.WaitGroup

	mu      sync.Mutex // guards the rest
	all     map[K]*watch[K]
	next    queue[K] // those that are not being checked
	running int
	figures Figures

	plain plainChecks[K] // of the goroutine that runs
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
	due   time.Time
	at    int // in the queue; -1: it is being checked
	late  bool
	ended bool

	began time.Time // of the check that is under way
	now   Plan      // what it goes by

	failed bool // the last result
	row    int  // how many in a row were like it
}

// NewMonitor returns one that tells report of each result. Of one server it tells one at a
// time, and it waits for report.
func NewMonitor[K comparable](report func(K, Result)) *Monitor[K] {
	return &Monitor[K]{report: report, wake: make(chan struct{}, 1), all: map[K]*watch[K]{}}
}

// Set says which servers are watched from now on. What is known of those that stay is kept.
func (m *Monitor[K]) Set(plans map[K]Plan) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, w := range m.all {
		if _, stays := plans[key]; !stays {
			delete(m.all, key)
			w.ended = true
			if w.at >= 0 {
				heap.Remove(&m.next, w.at)
			}
		}
	}
	var begin []*watch[K] // those that are new, or checked otherwise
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
				w.row = 0
			}
			if other || p.Rehearsal != w.Rehearsal {
				begin = append(begin, w)
			}
			if p.Rehearsal == w.Rehearsal {
				p.Down = w.Down
			}
		}
		w.Plan = p
		if latest := time.Now().Add(p.Interval); w.at >= 0 && w.due.After(latest) {
			w.due = latest
			heap.Fix(&m.next, w.at)
		}
	}
	m.spread(begin)
	m.wakeUp()
}

// spread has the first of these checked at once, and the others one after the other, but within
// their interval.
func (m *Monitor[K]) spread(all []*watch[K]) {
	now := time.Now()
	for i, w := range all {
		pause := firstPause
		if w.Rehearsal {
			pause = RehearsalPause
		}
		if w.due = now.Add(min(pause, w.Interval/time.Duration(len(all))) * time.Duration(i)); w.at >= 0 {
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

// wakeUp wakes Run.
func (m *Monitor[K]) wakeUp() {
	select {
	case m.wake <- struct{}{}:
	default:
	}
}

// Run checks what is due until ctx ends, and then waits for what is under way.
func (m *Monitor[K]) Run(ctx context.Context) {
	defer m.checks.Wait()
	defer m.plain.close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.wake:
		case <-timer.C:
		}
		m.pollPlain()
		due, wait := m.popExpired()
		for _, w := range due {
			m.start(ctx, w)
		}
		if m.plain.any() {
			wait = pace
		}
		if wait > 0 {
			timer.Reset(wait)
		} else {
			timer.Stop()
		}
	}
}

// pace is the least time between two looks, so that a thousand checks a second do not wake the process a
// thousand times.
const pace = 10 * time.Millisecond

// popExpired returns the servers whose turn it is, and how long it is until the next. 0: only the end of
// a check, or somebody's wish, can bring more.
func (m *Monitor[K]) popExpired() (due []*watch[K], wait time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	now := time.Now()
	for len(m.next) > 0 {
		w := m.next[0]
		if wait = w.due.Sub(now); wait > 0 {
			return due, max(wait, pace)
		}
		if m.running >= maxRunning {
			if !w.late {
				w.late = true
				m.figures.Late++
			}
			return due, 0
		}
		heap.Pop(&m.next)
		m.running++
		w.began, w.now = now, w.Plan
		due = append(due, w)
	}
	return due, 0
}

// start begins a check.
func (m *Monitor[K]) start(ctx context.Context, w *watch[K]) {
	if !m.startPlain(w) {
		m.checks.Go(func() { m.check(ctx, w) })
	}
}

// check asks one server, and draws the conclusions.
func (m *Monitor[K]) check(ctx context.Context, w *watch[K]) {
	done, err := w.now.Check.awaitTurn(ctx, w.now.Timeout)
	if err == nil {
		limited, cancel := context.WithTimeout(ctx, w.now.Timeout)
		err = w.now.Check.Run(limited, w.now.Server)
		cancel()
		done()
	}
	if r, counts := m.evaluate(w, err); counts {
		m.report(w.key, r)
	}
	m.ended(w)
	m.wakeUp()
}

// ended says when the next check of a server is due.
func (m *Monitor[K]) ended(w *watch[K]) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.running--
	if w.ended {
		return
	}
	pause := w.Interval - rand.N(w.Interval/10+1)
	if w.inDoubt() {
		pause /= doubt
	}
	w.due, w.late = w.began.Add(pause), false
	heap.Push(&m.next, w)
}

// queue is a heap of servers, the one first that is due first.
type queue[K comparable] []*watch[K]

func (q queue[K]) Len() int           { return len(q) }
func (q queue[K]) Less(i, j int) bool { return q[i].due.Before(q[j].due) }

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
