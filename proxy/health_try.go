package proxy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"pen/internal/health"
	"pen/proxy/internal/backend"
	"pen/state"
)

// tryReportTime is how long TryServices waits, after the end of its context, for the tries to say how far they
// have come.
const tryReportTime = 100 * time.Millisecond

// Candidates returns the slots of the regular and backup servers of sv that get new clients if they work.
func Candidates(sv *state.Service, now state.Time) []int { return backend.Candidates(sv, now) }

// TryServices tries the Candidates of some services of view, which has its files and need not be in force.
// The result has nil for each service in which a server passes, as a health check or a test connect
// decides. An error wraps health.ErrUnable if a server could not be tried, or had no result when ctx ended.
// local says which programs and passwords the checks may use. No server changes its state.
func (p *Proxy) TryServices(ctx context.Context, view *state.View, services []string, local Local, now state.Time) []error {
	type result struct {
		index int
		err   error
	}
	// Files are read in the goroutines too, so that a stalled disk does not hold up the result.
	round := sync.OnceValue(func() *backend.Round {
		files := newServiceFiles()
		files.allow(view.Files(), local)
		return backend.NewRound(local.Programs, files.logins)
	})
	results := make(chan result, len(services))
	all := make([]error, len(services))
	for i, name := range services {
		all[i] = fmt.Errorf("%w in time", health.ErrUnable)
		go func() { results <- result{i, p.tryService(ctx, round(), view.Service(name), now)} }()
	}
	var overdue <-chan time.Time
	for ended, left := ctx.Done(), len(services); left > 0; {
		select {
		case got := <-results:
			all[got.index] = got.err
			left--
		case <-ended:
			ended = nil
			overdue = time.After(tryReportTime)
		case <-overdue:
			return all
		}
	}
	return all
}

// tryService is TryServices for one service, which may be nil.
func (p *Proxy) tryService(ctx context.Context, round *backend.Round, sv *state.Service, now state.Time) error {
	if sv == nil {
		return fmt.Errorf("%w: this node does not know the service", health.ErrUnable)
	}
	slots := backend.Candidates(sv, now)
	if len(slots) == 0 {
		return errors.New("it has none that takes new clients")
	}
	f := &frontend{name: sv.Name, log: p.log}
	f.settings.Store(&sv.Settings)
	if sv.ServerTLS.Mode != state.ServerTLSOff {
		client, err := serverTLSKeyOf(sv.Files, sv.ServerTLS).load()
		if err != nil {
			return unableToCheck(err)
		}
		f.serverTLS.Store(client)
	}
	return round.Try(ctx, sv, slots, prober{p, f})
}

// isTry reports whether h belongs to tryService, whose frontend has only settings and is not in force.
func (h prober) isTry() bool { return h.frontend.backend == nil }
