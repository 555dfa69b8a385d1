package backend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"pen/internal/health"
	"pen/state"
)

const (
	// maxRunningTries bounds the tries of a Round that are under way at once.
	maxRunningTries = 256
	// maxTriesAtAddress bounds those at one address. Many services may have the same server, whose backlog
	// a burst would overflow.
	maxTriesAtAddress = 4
	// headStart is for how long the first server of a service is tried alone. It usually passes, and the
	// others are spared.
	headStart = 200 * time.Millisecond
	// maxTryConnect bounds a try's connect, whatever the service's timeout. It is shorter than a round, so that
	// an address that drops packets counts as failed.
	maxTryConnect = 8 * time.Second

	// The bounds of the reasons in an error, and of the servers that are named for each.
	maxTryReasons = 3
	maxTryNames   = 4
)

// A Round finds out whether services, which need not be in force, have a working server. It changes the
// state of no server. Its methods are safe for concurrent use.
type Round struct {
	monitor Monitor // only for its programs and passwords
	running chan struct{}

	mu        sync.Mutex // guards atAddress
	atAddress map[string]chan struct{}
}

// NewRound returns a Round whose checks may run these programs, and send these passwords.
func NewRound(programs []string, passwords Passwords) *Round {
	r := &Round{running: make(chan struct{}, maxRunningTries), atAddress: map[string]chan struct{}{}}
	r.monitor.Allow(programs, passwords)
	return r
}

// Try tries the servers in these slots of sv, and returns nil as soon as one passes. The error wraps
// health.ErrUnable if one of them could not be tried, or had no result when ctx ended. Tries that have
// begun go on after the return, until their timeout or the deadline of ctx: servers log and count a client
// that leaves in the middle of a login.
func (r *Round) Try(ctx context.Context, sv *state.Service, slots []int, prober Prober) error {
	s := Detached(sv)
	s.prober = prober
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		slot int
		err  error
	}
	results := make(chan result, len(slots))
	begin := func(slots []int) {
		for _, slot := range slots {
			if !acquire(ctx, r.running) {
				return
			}
			go func() {
				defer func() { <-r.running }()
				results <- result{slot, r.tryInTurn(ctx, s, slot)}
			}()
		}
	}
	first := min(1, len(slots))
	begin(slots[:first])
	others := time.AfterFunc(headStart, func() { begin(slots[first:]) })
	defer others.Stop()

	failures := map[int]error{}
	for len(failures) < len(slots) && ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case got := <-results:
			if got.err == nil {
				return nil
			}
			failures[got.slot] = got.err
			if others.Stop() {
				others.Reset(0)
			}
		}
	}
	return joinFailures(sv, slots, failures)
}

// acquire takes one of the places of a semaphore, unless ctx ends first.
func acquire(ctx context.Context, places chan struct{}) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case places <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

// placesAt returns the semaphore for the tries at an address.
func (r *Round) placesAt(address string) chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.atAddress[address] == nil {
		r.atAddress[address] = make(chan struct{}, maxTriesAtAddress)
	}
	return r.atAddress[address]
}

var errNoResult = fmt.Errorf("%w in time", health.ErrUnable)

// tryInTurn tries the server in a slot of s, once there is room at its address.
func (r *Round) tryInTurn(ctx context.Context, s *Service, slot int) error {
	cfg := s.config.Load()
	v := newServer(serverKeyOf(slot, cfg.Server(slot)), cfg.Server(slot), viewContext{})
	v.number.Store(int32(cfg.Numbers.Of(slot)))
	places := r.placesAt(v.String())
	if !acquire(ctx, places) {
		return errNoResult
	}
	defer func() { <-places }()

	begun := context.WithoutCancel(ctx)
	end, hasEnd := ctx.Deadline()
	if hasEnd {
		var cancel context.CancelFunc
		begun, cancel = context.WithDeadline(begun, end)
		defer cancel()
	}
	err := r.tryServer(begun, s, v)
	if err != nil && hasEnd && !time.Now().Before(end) {
		return errNoResult // the server has not had its whole timeout
	}
	return err
}

// tryServer runs the check that decides whether v gets clients, and connects to the port of the clients
// unless the check has done so.
func (r *Round) tryServer(ctx context.Context, s *Service, v *Server) error {
	cfg := s.config.Load()
	isIgnored := !cfg.refusesWhenDown() && cfg.Emergency == nil // when all servers fail it, see whenAllDown
	if check := cfg.check; check != nil && !isIgnored {
		plan := r.monitor.plan(s, cfg, v, check)
		switch why := plan.Server.Login.Withheld; {
		case !r.monitor.mayRun(cfg):
			return fmt.Errorf("%w: this node may not run %s", health.ErrUnable, check.Program())
		case why != "":
			return fmt.Errorf("%w: %s", health.ErrUnable, why)
		}
		if err := plan.Once(ctx); err != nil {
			return fmt.Errorf("health %s: %w", check.Summary(), err)
		}
		if !plan.Server.PortForChecks && check.Program() == "" && check.Network(false) == "tcp" {
			return nil
		}
	}
	if cfg.Engine() != state.EngineStreams {
		return nil // there is nothing to connect to
	}
	ctx, cancel := context.WithTimeout(ctx, maxTryConnect)
	defer cancel()
	return s.prober.Probe(ctx, v, v.String())
}

// A tryError says why no server of a service has passed.
type tryError struct {
	text   string
	unable bool // one of the servers may work nevertheless
}

func (e *tryError) Error() string { return e.text }

func (e *tryError) Is(target error) bool { return e.unable && target == health.ErrUnable }

// joinFailures returns an error that names the servers in slots by their reasons, which failures has by
// slot. A server without one has had no result.
func joinFailures(sv *state.Service, slots []int, failures map[int]error) error {
	e := &tryError{}
	var reasons []string
	names := map[string][]string{}
	for _, slot := range slots {
		err := cmp.Or(failures[slot], errNoResult)
		e.unable = e.unable || errors.Is(err, health.ErrUnable)
		reason := strings.ReplaceAll(err.Error(), "\n", ": ")
		if names[reason] == nil {
			reasons = append(reasons, reason)
		}
		v := sv.Server(slot)
		names[reason] = append(names[reason], cmp.Or(v.Name, (&Server{serverKey: serverKeyOf(slot, v)}).String()))
	}
	var parts []string
	for _, reason := range reasons {
		parts = append(parts, strings.Join(abridge(names[reason], maxTryNames), ", ")+": "+reason)
	}
	e.text = strings.Join(abridge(parts, maxTryReasons), "; ")
	return e
}

// abridge returns the first n of all, and an ellipsis for any others.
func abridge(all []string, n int) []string {
	if len(all) <= n {
		return all
	}
	return append(all[:n:n], "...")
}
