package dns

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/state"
)

// Times of discovery.
const (
	defaultInterval = 10 * time.Second // between two lookups, without `resolve`
	emptyRetry      = time.Second      // between them until a name has given a server
	leadPoll        = time.Second      // how soon a node notices that it has begun or ceased to lead
)

// Discoverer fills the slots of `discover` with the servers that DNS lists. As with Refresher, only
// the leader does so. Each name has its own goroutine, so that a slow one delays no other.
type Discoverer struct {
	log     *slog.Logger
	records records
	views   views
	node    Node
	leads   func() bool
	now     func() state.Time
	propose func(context.Context, []state.Op) error

	Lookups, Failures, Changes atomic.Uint64

	started atomic.Bool // Run has been called

	mu       sync.Mutex // guards troubles
	troubles map[assignment]Trouble
}

// assignment is a name that is followed, with all that its goroutine takes as constant.
type assignment struct {
	service string
	state.Discovery
	every time.Duration
}

// Trouble says why the servers of a discovery may differ from the servers that DNS should list.
type Trouble struct {
	Service string
	state.Discovery
	Err      error // of the last lookup, or of committing its result
	Unplaced int   // targets for which there is no slot
}

// NewDiscoverer returns a Discoverer that uses the system's resolver. leads reports whether this
// node is the leader, and now gives the time of the state.
func NewDiscoverer(
	v views,
	node Node,
	leads func() bool,
	now func() state.Time,
	propose func(context.Context, []state.Op) error,
	log *slog.Logger,
) *Discoverer {
	return &Discoverer{
		log:      log,
		records:  recordsOf(net.DefaultResolver),
		views:    v,
		node:     node,
		leads:    leads,
		now:      now,
		propose:  propose,
		troubles: map[assignment]Trouble{},
	}
}

// Troubles returns the present ones, by service and name. Only the leader has any.
func (d *Discoverer) Troubles() []Trouble {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.SortedFunc(maps.Values(d.troubles), func(a, b Trouble) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Name, b.Name))
	})
}

// Run works until ctx ends.
func (d *Discoverer) Run(ctx context.Context) {
	d.started.Store(true)
	var followers sync.WaitGroup
	defer followers.Wait()
	running := map[assignment]context.CancelFunc{}
	for ctx.Err() == nil {
		changed := d.views.Watch()
		wanted := assignments(d.views.View())
		var poll <-chan time.Time
		if len(wanted) > 0 {
			if poll = time.After(leadPoll); !d.leads() {
				wanted = nil
			}
		}
		for a, stop := range running {
			if !wanted[a] {
				stop()
				delete(running, a)
			}
		}
		for a := range wanted {
			if running[a] == nil {
				ctx, stop := context.WithCancel(ctx)
				running[a] = stop
				followers.Go(func() { d.follow(ctx, a) })
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-poll:
		}
	}
}

func assignments(v *state.View) map[assignment]bool {
	all := map[assignment]bool{}
	for _, s := range v.Services {
		for _, d := range s.Discoveries {
			all[assignment{s.Name, d, cmp.Or(time.Duration(s.Resolve)*time.Second, defaultInterval)}] = true
		}
	}
	return all
}

// follow looks a name up at once, and then at its interval until ctx ends.
func (d *Discoverer) follow(ctx context.Context, a assignment) {
	defer d.setTrouble(a, Trouble{})
	var past history
	var logged Trouble
	var loggedAt time.Time
	for {
		trouble := d.round(ctx, a, &past)
		if ctx.Err() != nil {
			return
		}
		d.setTrouble(a, trouble)
		if differs := (trouble.Err != nil) != (logged.Err != nil) || trouble.Unplaced != logged.Unplaced; differs && time.Since(loggedAt) >= logInterval {
			logged, loggedAt = trouble, time.Now()
			d.logTrouble(a, trouble)
		}
		pause := a.every
		if s := d.views.View().Service(a.service); s != nil && !hasTargets(s, a.Discovery) {
			pause = emptyRetry
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(jittered(pause)):
		}
	}
}

// jittered varies a period, so that lookups do not fall into step.
func jittered(period time.Duration) time.Duration {
	return period - period/jitterDivisor + rand.N(2*period/jitterDivisor)
}

func hasTargets(s *state.Service, d state.Discovery) bool {
	for slot := range s.Targets {
		if d.Has(slot) && s.Discovered(slot) {
			return true
		}
	}
	return false
}

// history is what one round leaves to the next.
type history struct {
	misses   map[netip.AddrPort]miss // see planSlots
	nextHost int                     // see lookup
}

// round looks a name up once and proposes what has changed.
func (d *Discoverer) round(ctx context.Context, a assignment, past *history) Trouble {
	s := d.views.View().Service(a.service)
	if s == nil {
		return Trouble{}
	}
	d.Lookups.Add(1)
	hosts, err := d.records.lookup(ctx, s, a.Discovery, &past.nextHost)
	if err != nil {
		d.Failures.Add(1)
		return Trouble{Err: err}
	}
	v := d.views.View() // the lookup may have taken long
	if s = v.Service(a.service); s == nil || ctx.Err() != nil {
		return Trouble{}
	}
	found := answerOf(hosts, d.node, v, s, a.Discovery)
	plan := planSlots(s, a.Discovery, found, past.misses, d.now())
	if err := d.commit(ctx, s, plan.changes); err != nil {
		return Trouble{Err: fmt.Errorf("commit the servers: %w", err)}
	}
	past.misses = plan.misses
	if found.err != nil {
		d.Failures.Add(1)
	}
	return Trouble{Err: found.err, Unplaced: plan.unplaced}
}

// commit proposes the changes of the slots of s as one command, and logs them.
func (d *Discoverer) commit(ctx context.Context, s *state.Service, changes map[int]state.Target) error {
	if len(changes) == 0 {
		return nil
	}
	slots := slices.Sorted(maps.Keys(changes))
	ops := make([]state.Op, len(slots))
	for i, slot := range slots {
		ops[i] = state.SetTarget{Service: s.Name, Target: changes[slot]}
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	if err := d.propose(ctx, ops); err != nil {
		return err
	}
	d.Changes.Add(uint64(len(ops)))
	for _, slot := range slots {
		before, t := s.Targets[slot], changes[slot]
		replaced := endpoint(before) != endpoint(t)
		if s.Discovered(slot) && (t.Gone || replaced) {
			d.log.Info("server is no longer in DNS", "service", s.Name, "server", slot, "name", t.Discovery, "backend", endpoint(before))
		}
		if !t.Gone && (before.Gone || replaced) {
			d.log.Info("server found in DNS", "service", s.Name, "server", slot, "name", t.Discovery, "backend", endpoint(t))
		}
	}
	return nil
}

func (d *Discoverer) setTrouble(a assignment, t Trouble) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if t.Err == nil && t.Unplaced == 0 {
		delete(d.troubles, a)
		return
	}
	t.Service = a.service
	t.Discovery = a.Discovery
	d.troubles[a] = t
}

func (d *Discoverer) logTrouble(a assignment, t Trouble) {
	switch {
	case t.Err != nil:
		d.log.Warn("servers cannot be discovered; those that work stay", "service", a.service, "name", a.Name, "err", t.Err)
	case t.Unplaced > 0:
		d.log.Warn("DNS lists more servers than there are slots", "service", a.service, "name", a.Name, "unused", t.Unplaced)
	default:
		d.log.Info("servers follow DNS again", "service", a.service, "name", a.Name)
	}
}
