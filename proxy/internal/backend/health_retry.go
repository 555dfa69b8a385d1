package backend

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/internal/base/wait"
	"pen/internal/health"
	"pen/state"
)

// Pace and limits of the retrier's probes.
const (
	retryInterval       = time.Second // usual time between two probes of one server
	retryTimeout        = time.Second // probe timeout; a new connect succeeds sooner than a retransmitted SYN
	maxRetries          = 256         // concurrent probes, over all services
	maxRetriesPerSecond = 500         // rough target for probes per second, over all services
	retryTick           = 20 * time.Millisecond
	retriesPerTick      = int(maxRetriesPerSecond * retryTick / time.Second)
)

// retrier probes the blacklisted servers of the services that this node serves and that have
// retriesFailed set, so that clients need not try them. If the blacklist time is the default, or all
// servers of the service have failed, it probes each server about once a second, and a server that
// accepts returns at once. Otherwise it waits until the blacklist time is over. The final probe, at
// the end of the blacklist time, gets the full connect timeout; if it fails, the server is blacklisted
// again.
type retrier struct {
	clock    *state.Clock
	services func() []*Service // the services that this node serves
	// connect connects to a server the way clients do, and closes the connection. An error that is
	// not the server's fault wraps health.ErrUnable.
	connect func(context.Context, *Service, *Server) error

	wake    wait.Signal  // triggers a scan for servers with a failure mark
	running atomic.Int64 // probes in progress
	tries   sync.WaitGroup

	failed map[*Server]*retryState // servers with a failure mark; owned by the goroutine of retrier.run
}

// retryState is the probe schedule of one marked server.
type retryState struct {
	next              time.Time
	unconfirmed       bool       // the failure mark was unconfirmed at the last scan, so a probe was hastened
	markAtEnd         state.Time // the failure mark whose probe at the end of the blacklist time has begun
	markWhenAllFailed state.Time // the server's failure mark at a time when all servers had failed
}

func newRetrier(clock *state.Clock, services func() []*Service, connect func(context.Context, *Service, *Server) error) *retrier {
	return &retrier{clock: clock, services: services, connect: connect, wake: wait.NewSignal(), failed: map[*Server]*retryState{}}
}

// wakeUp triggers a scan for servers with a failure mark. It never blocks.
func (r *retrier) wakeUp() {
	r.wake.Send()
}

// run starts probes as they fall due until ctx ends, then waits for those in progress. It sleeps while
// no server needs probes.
func (r *retrier) run(ctx context.Context) {
	defer r.tries.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
		case <-timer.C:
		}
		if next := r.startScheduled(ctx, time.Now()); next.IsZero() {
			timer.Stop()
		} else {
			timer.Reset(max(time.Until(next), retryTick))
		}
	}
}

// startScheduled starts the probes that are due and returns when the next one is due; zero if no server
// needs probes.
func (r *retrier) startScheduled(ctx context.Context, now time.Time) (next time.Time) {
	at, before := r.clock.At(now), r.failed
	r.failed = map[*Server]*retryState{}
	first := 0 // counts the immediate probes of servers with an unconfirmed failure mark, to pace them
	pause := max(retryInterval, time.Duration(len(before))*time.Second/maxRetriesPerSecond)
	for _, s := range r.services() {
		cfg := s.config.Load()
		if !cfg.retriesFailed || cfg.Blacklist <= 0 {
			continue
		}
		lost := cfg.allFailed(at)
		for slot := range cfg.allSlots() {
			v := slot.server
			failedAt := state.Time(v.failedAt.Load())
			if failedAt == 0 || !slot.usable || v.isTakenOut(at) {
				continue
			}
			rs := before[v]
			if rs == nil {
				rs = &retryState{next: now.Add(rand.N(pause))}
			}
			r.failed[v] = rs
			if unconfirmed := cfg.clearsOnRecovery() && v.isUnconfirmed(); unconfirmed != rs.unconfirmed {
				rs.unconfirmed = unconfirmed
				if unconfirmed {
					rs.next = now.Add(time.Duration(first/retriesPerTick) * retryTick)
					first++
				}
			}
			if lost {
				rs.markWhenAllFailed = failedAt
			}
			left := time.Duration(failedAt+state.Time(cfg.Blacklist)*1000-at) * time.Millisecond
			startAt := rs.next
			switch {
			case left > 0 && !cfg.clearsOnRecovery() && rs.markWhenAllFailed != failedAt:
				startAt = now.Add(left)
			case left <= 0 && rs.markAtEnd != failedAt:
				startAt = now
			}
			if !startAt.After(now) {
				if startAt = now.Add(retryTick); r.running.Add(1) <= maxRetries {
					rs.next = now.Add(pause - rand.N(pause/5))
					if startAt = rs.next; left <= 0 {
						rs.markAtEnd = failedAt
					}
					r.tries.Go(func() { r.retry(ctx, s, v, failedAt, left <= 0) })
				} else {
					r.running.Add(-1)
				}
			}
			if next.IsZero() || startAt.Before(next) {
				next = startAt
			}
		}
	}
	return next
}

// retry probes a server and records the result. final means that its blacklist time is over.
func (r *retrier) retry(ctx context.Context, s *Service, v *Server, failedAt state.Time, final bool) {
	defer r.running.Add(-1)
	cfg := s.config.Load()
	timeout := ConnectTimeout(&cfg.Settings)
	if !final {
		timeout = min(timeout, retryTimeout)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := r.connect(limited, s, v)
	if errors.Is(err, health.ErrUnable) || ctx.Err() != nil {
		return
	}
	v.checks.Add(1)
	s.recordConnectResult(v, err)
	v.confirmedFailure.Store(int64(failedAt))
	now := r.clock.At(time.Now())
	if err == nil {
		v.clearableMark.Store(int64(failedAt))
		s.ServerUp(v, now)
		return
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		err = syscall.ETIMEDOUT // the error that a client's connect reports
	}
	if final {
		s.blacklist(v, err, now)
		return
	}
	v.lastFailure.Store(&serverFailure{now, err})
	s.notePresence(cfg, v, now)
}
