// Package track runs the checks that a node must pass to hold the virtual addresses, and sums them
// up in one verdict. What follows from the verdict is decided in package holder.
package track

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/config"
	"pen/internal/health"
)

// ErrPending is wrapped by the verdict while a check has neither failed nor passed often enough
// since the start.
var ErrPending = errors.New("not checked yet")

// Links is what a Tracker needs to know of the network interfaces.
type Links struct {
	// Up returns why the interface can not carry traffic, or nil.
	Up func(name string) error
	// Watch calls changed whenever an interface may have changed, until ctx ends.
	Watch func(ctx context.Context, changed func())
}

// A Tracker runs the checks of a Plan. Its methods are safe for concurrent use.
type Tracker struct {
	links    Links
	onChange func()
	log      *slog.Logger
	monitor  *health.Monitor[*check]
	replan   wait.Signal // wakes Run

	mu     sync.Mutex // guards what follows, and the checks
	plan   Plan
	checks []*check // in the order of the file
	falls  uint64
}

// A check is the status of one `track` line.
type check struct {
	config.Track
	err     error     // why it is down; nil: it is up, until expires
	expires time.Time // see Plan.bound
	upSince time.Time // of an interface; zero: it is down
}

// New returns a Tracker whose checks are all pending. Run and Set call onChange, with no lock held,
// when the verdict may have changed.
func New(p Plan, links Links, onChange func(), log *slog.Logger) *Tracker {
	t := &Tracker{links: links, onChange: onChange, log: log, replan: wait.NewSignal()}
	t.monitor = health.NewMonitor(t.checked)
	t.set(p, ErrPending)
	return t
}

// Set replaces the plan. The checks that stay keep their status. A new one starts up if the node
// passes at present, so that a reload does not move the addresses, and pending otherwise.
func (t *Tracker) Set(p Plan) {
	if t.Status().Err == nil {
		t.set(p, nil)
	} else {
		t.set(p, ErrPending)
	}
	t.onChange()
}

func (t *Tracker) set(p Plan, initial error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := map[string]*check{}
	for _, c := range t.checks {
		old[c.Text] = c
	}
	otherBound := p.bound() != t.plan.bound()
	t.plan = p
	t.checks = nil
	watched := map[*check]health.Plan{}
	for _, line := range p.Tracks {
		c := old[line.Text]
		if c == nil {
			c = &check{Track: line, err: initial}
		}
		if old[line.Text] == nil || (otherBound && time.Now().Before(c.expires)) {
			c.expires = time.Now().Add(p.bound())
		}
		t.checks = append(t.checks, c)
		if line.Link == "" {
			watched[c] = p.health(line, c.err != nil)
		}
	}
	t.monitor.Set(watched)
	t.replan.Send()
}

// Status is the verdict of a Tracker.
type Status struct {
	// Err names the first check that is down, or else one that is pending; nil: all are up.
	Err error
	// Serve says that the node may hold the addresses all the same, if no other node passes.
	Serve bool
	// Tracks is the number of checks, Falls how often one has gone down.
	Tracks int
	Falls  uint64
}

// Status returns the verdict as of now.
func (t *Tracker) Status() Status {
	t.mu.Lock()
	defer t.mu.Unlock()
	s := Status{Serve: t.plan.Serve, Tracks: len(t.checks), Falls: t.falls}
	for _, c := range t.checks {
		err := c.err
		if err == nil && !time.Now().Before(c.expires) {
			err = fmt.Errorf("it has not passed for %v", t.plan.bound())
		}
		if err != nil && (s.Err == nil || (errors.Is(s.Err, ErrPending) && !errors.Is(err, ErrPending))) {
			s.Err = fmt.Errorf("%w %s: %w", cluster.ErrTrack, c.Summary(), err)
		}
	}
	return s
}

// Run runs the checks until ctx ends.
func (t *Tracker) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { t.monitor.Run(ctx) })
	changed := wait.NewSignal()
	watch := sync.OnceFunc(func() { running.Go(func() { t.links.Watch(ctx, changed.Send) }) })
	for looked := time.Now(); ; {
		var again, expiry <-chan time.Time
		if interval, some := t.checkLinks(); some {
			watch()
			again = time.After(interval)
		}
		now := time.Now()
		expired, next := t.expiries(looked, now)
		if looked = now; expired {
			t.onChange()
		}
		if !next.IsZero() {
			expiry = time.After(time.Until(next))
		}
		select {
		case <-ctx.Done():
			return
		case <-expiry:
		case <-t.replan:
		case <-changed:
		case <-again:
		}
	}
}

// expiries reports whether a pass has expired between two moments, and when the next one will; zero:
// no check is up.
func (t *Tracker) expiries(from, to time.Time) (expired bool, next time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.checks {
		switch {
		case c.err != nil, !c.expires.After(from):
		case !c.expires.After(to):
			expired = true
		case next.IsZero() || c.expires.Before(next):
			next = c.expires
		}
	}
	return expired, next
}

// checkLinks reads the tracked interfaces, if there are some. An interface is down at once, since
// the kernel's word needs no second opinion, and up after it has lasted for as long as Rise checks
// would take.
func (t *Tracker) checkLinks() (interval time.Duration, some bool) {
	t.mu.Lock()
	checks, p := t.checks, t.plan
	t.mu.Unlock()
	for _, c := range checks {
		if c.Link == "" {
			continue
		}
		some = true
		began := time.Now()
		err := t.links.Up(c.Link)
		t.update(c, func() {
			if err != nil {
				c.err, c.upSince = err, time.Time{}
				return
			}
			if c.upSince.IsZero() {
				c.upSince = time.Now()
			}
			if time.Since(c.upSince) >= time.Duration(p.Rise-1)*p.Interval {
				c.err = nil
			}
			c.expires = began.Add(p.bound())
		})
	}
	return p.Interval, some
}

// checked takes in a result of the monitor.
func (t *Tracker) checked(c *check, r health.Result) {
	t.update(c, func() {
		switch {
		case r.Err == nil && !r.Down:
			c.err = nil
			c.expires = r.Began.Add(t.plan.bound())
		case r.Err != nil && r.Down:
			c.err = r.Err
		}
	})
}

// update changes a check, and logs and reports what that has done to its status.
func (t *Tracker) update(c *check, change func()) {
	t.mu.Lock()
	before, expired := c.err, c.err == nil && !time.Now().Before(c.expires)
	change()
	now := c.err
	if before == nil && now != nil {
		t.falls++
	}
	t.mu.Unlock()
	if !expired && fmt.Sprint(before) == fmt.Sprint(now) {
		return
	}
	t.onChange()
	switch {
	case now == nil:
		t.replan.Send() // there is an expiry to wait for
		t.log.Info("tracked check is up", "track", c.Summary())
	case before == nil, errors.Is(before, ErrPending):
		t.log.Warn("tracked check is down", "track", c.Summary(), "err", now)
	}
}
