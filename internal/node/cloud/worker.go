package cloud

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"time"

	"pen/internal/base/wait"
)

const (
	// The pause after a failed take doubles from firstRetry to lastRetry.
	firstRetry, lastRetry = time.Second, 30 * time.Second
	// impairAfter is how long a take may go without success before another node should try.
	impairAfter = 90 * time.Second

	// A standby checks soon after its start, and then seldom: all nodes share one rate limit.
	startCheck, standbyCheck = 5 * time.Second, time.Hour
	// standbyRetry is when it checks after a failure or a term, and so the least time for which it
	// stays impaired.
	standbyRetry = 5 * time.Minute
)

// checkPauses are the times between a holder's checks; the last one repeats. A late request is most
// likely soon after a take, so the first checks come 5, 15 and 60 s after it.
var checkPauses = []time.Duration{5 * time.Second, 10 * time.Second, 45 * time.Second, time.Minute}

// A worker looks after one address for one phase.
type worker struct {
	*Mover
	address string
	log     *slog.Logger
}

func (m *Mover) newWorker(address string) worker {
	return worker{m, address, m.log.With("vip", address)}
}

func overdueReason(address string) string {
	if address == NoAddress {
		address = "the address"
	}
	return fmt.Sprintf("announce exec could not take %s in %.0f s", address, impairAfter.Seconds())
}

// record changes what is known about the address, and the counts.
func (w worker) record(change func(*progress, *Counts)) {
	w.update(func() {
		p := w.progress[w.address]
		change(&p, &w.counts)
		w.progress[w.address] = p
	})
}

// hold takes the address, and takes it again whenever it is elsewhere, until ctx ends.
func (w worker) hold(ctx context.Context, term uint64) {
	for w.take(ctx, term) && w.awaitLoss(ctx, term) {
		w.log.Warn("the provider has the address elsewhere: taking it again", "term", term)
		w.record(func(_ *progress, c *Counts) { c.Retakes++ })
	}
}

// take runs the program until it succeeds. It returns false if ctx ends first.
func (w worker) take(ctx context.Context, term uint64) bool {
	began, reported := time.Now(), make(chan struct{})
	overdue := time.AfterFunc(impairAfter, func() {
		defer close(reported)
		w.log.Error("the provider has not moved the address: another node should try", "term", term, "took", impairAfter)
		w.record(func(p *progress, _ *Counts) { p.overdue = true })
	})
	taken := w.retryTake(ctx, term)
	if !overdue.Stop() {
		<-reported
	}
	if taken {
		w.log.Info("the provider has moved the address here", "term", term, "took", time.Since(began).Round(time.Millisecond))
		w.record(func(p *progress, c *Counts) { *p = progress{taken: true}; c.Takes++ })
	}
	return taken
}

func (w worker) retryTake(ctx context.Context, term uint64) bool {
	for pause := firstRetry; ; pause = min(2*pause, lastRetry) {
		// A process that wakes from a freeze may get here before Run has seen the lease's end.
		if want, _ := w.wanted(); want.holding && want.term == term {
			err := w.program(ctx, actionTake, w.address, term)
			if err == nil || ctx.Err() != nil {
				return ctx.Err() == nil
			}
			w.log.Warn("taking the address failed: trying again", "term", term, "err", err)
			w.record(func(p *progress, c *Counts) { p.err = err; c.FailedTakes++ })
		}
		// Jitter separates the takes of several addresses, which may have locked each other out.
		if !wait.Sleep(ctx, pause-rand.N(pause/4)) {
			return false
		}
	}
}

// awaitLoss checks until the address is elsewhere. It returns false if ctx ends first. A failed
// check moves nothing: the provider's network usually works while its API does not.
func (w worker) awaitLoss(ctx context.Context, term uint64) bool {
	for i := 0; wait.Sleep(ctx, checkPauses[i]); i = min(i+1, len(checkPauses)-1) {
		if errors.Is(w.check(ctx, term), errElsewhere) {
			return true
		}
	}
	return false
}

// standBy checks now and then, so that an expired token shows before a failover needs it.
func (w worker) standBy(ctx context.Context, pause time.Duration) {
	for wait.Sleep(ctx, pause) {
		pause = standbyRetry
		if err := w.check(ctx, 0); err == nil || errors.Is(err, errElsewhere) {
			pause = standbyCheck
			w.record(func(p *progress, _ *Counts) { p.overdue = false })
		}
	}
}

// check returns nil if the address is here, errElsewhere, or why that is unknown.
func (w worker) check(ctx context.Context, term uint64) error {
	err := w.program(ctx, actionCheck, w.address, term)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err == nil, errors.Is(err, errElsewhere):
		w.record(func(p *progress, _ *Counts) { p.err = nil })
	default:
		w.log.Warn("the provider does not say where the address is", "err", err)
		w.record(func(p *progress, c *Counts) { p.err = err; c.FailedChecks++ })
	}
	return err
}
