package state

import (
	"sync"
	"sync/atomic"
	"time"
)

// A Clock gives the logical time between commands: the newest agreed time plus the time elapsed
// since this process learned of it. It runs at the pace of the monotonic clock and ignores the
// node's wall clock, from which only the very first command takes its time. While no node runs it
// stands still.
//
// A nil Clock is the wall clock. All methods may be called from any goroutine.
type Clock struct {
	agreed func() Time
	stale  func() bool
	mu     sync.Mutex // held while anchor is replaced
	anchor atomic.Pointer[clockAnchor]
}

// clockAnchor is a moment whose logical time is known.
type clockAnchor struct {
	agreed Time // what the state said then
	at     Time
	when   time.Time

	// While the agreed time lags far, behind follows it, and replaces this anchor when settles has come.
	behind  *clockAnchor
	settles time.Time
}

// maxClockLag is how far the agreed time may lag behind this clock before the clock is set back to
// it. Every command lags a little, by its transit time. One that lags far comes from a node that
// did not run for a while, and the holder's time is authoritative.
const maxClockLag = Time(10_000)

// clockSettleTime is how long such a lag must last. Old entries lag too, when a quorum returns and
// commits them. Visits dated by them would expire with the next command.
const clockSettleTime = 2 * time.Second

// NewClock returns a clock that follows agreed, which must be fast and return the time of the
// newest view. The clock notices a new agreed time only when it is read, and dates it to that
// moment, so it should be read every second. It is not set back while stale reports that the view
// lacks committed commands; stale is rarely called.
func NewClock(agreed func() Time, stale func() bool) *Clock {
	return &Clock{agreed: agreed, stale: stale}
}

// At returns the logical time at now, which must be a fresh result of time.Now.
func (c *Clock) At(now time.Time) Time {
	if c == nil {
		return At(now)
	}
	agreed := c.agreed()
	a := c.anchor.Load()
	if a == nil || a.agreed != agreed || a.hasSettled(now) {
		a = c.reanchor(now, agreed)
	}
	return a.time(now)
}

func (c *clockAnchor) time(now time.Time) Time { return c.at + Time(now.Sub(c.when).Milliseconds()) }

func (c *clockAnchor) hasSettled(now time.Time) bool {
	return c.behind != nil && !now.Before(c.settles)
}

func (c *Clock) reanchor(now time.Time, agreed Time) *clockAnchor {
	c.mu.Lock()
	defer c.mu.Unlock()
	a := c.anchor.Load()
	if a == nil || a.agreed != agreed { // or another was quicker
		a = a.follow(now, agreed)
	}
	switch {
	case !a.hasSettled(now):
	case c.stale():
		later := *a
		later.settles = now.Add(clockSettleTime)
		a = &later
	default:
		a = a.behind
	}
	c.anchor.Store(a)
	return a
}

// follow returns the anchor that replaces c, which may be nil, when the state says agreed.
func (c *clockAnchor) follow(now time.Time, agreed Time) *clockAnchor {
	next := &clockAnchor{agreed: agreed, at: agreed, when: now}
	switch {
	case agreed == 0:
		next.at = At(now)
	case c == nil, agreed > c.time(now):
	case c.time(now)-agreed <= maxClockLag:
		next.at, next.when = c.at, c.when
	case c.agreed != 0: // the wall clock has no say against the first agreed time
		next = &clockAnchor{agreed: agreed, at: c.at, when: c.when, behind: next, settles: c.settles}
		if c.behind == nil {
			next.settles = now.Add(clockSettleTime)
		}
	}
	return next
}

// Wall converts the logical time t to wall clock time for display, given that the logical time now
// corresponds to wall. The two drift apart because logical time stands still while no node runs. 0
// (never) and Forever are returned unchanged.
func (t Time) Wall(now Time, wall time.Time) Time {
	if t == 0 || t.IsForever() {
		return t
	}
	return At(wall) + t - now
}
