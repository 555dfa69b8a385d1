package proxy

import (
	"context"
	"errors"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"pen/proxy/internal/wait"
	"pen/state"
)

// How often servers that have failed are tried, and how many.
const (
	retryInterval       = time.Second // between two tries of one server
	retryTimeout        = time.Second // how long one of them may take: the next has a better chance than a packet sent again
	maxRetries          = 256         // under way at once, for all services
	maxRetriesPerSecond = 500         // begun in a second, for all services
	retryTick           = 20 * time.Millisecond
	retriesPerTick      = int(maxRetriesPerSecond * retryTick / time.Second)
)

// retrier tries servers that have failed, for those services of which this node has the
// clients, so that clients need not: a connect a second to each, at no moment to all. One
// that answers is a server again at once, if the service's blacklist time is the default
// or if all servers of the service have failed; else when that time is over. What is tried
// last before that may take as long as a client's connect: if it fails, that is a new
// failure.
type retrier struct {
	clock    *state.Clock
	services func() []*service // those of which this node has the clients
	// connect connects to a server as its clients are, and closes the connection. An
	// error that says nothing about the server is a localError.
	connect func(context.Context, *service, *server) error

	wake    wait.Signal  // asks for a look; room for one
	running atomic.Int64 // tries under way
	tries   sync.WaitGroup

	failed map[*server]*retryState // those that have failed; of the goroutine that runs
}

// retryState is when a server that has failed is tried.
type retryState struct {
	next              time.Time
	unconfirmed       bool       // its mark is not confirmed, so the next try is the first that counts
	markAtEnd         state.Time // the mark that was tried when its time was over
	markWhenAllFailed state.Time // the mark that it had when all servers had failed
}

// localError is why a try could not be made.
type localError struct{ error }

func newRetrier(clock *state.Clock, services func() []*service, connect func(context.Context, *service, *server) error) *retrier {
	return &retrier{clock: clock, services: services, connect: connect, wake: wait.NewSignal(), failed: map[*server]*retryState{}}
}

// wakeUp asks for a look at what has failed. It never waits.
func (r *retrier) wakeUp() {
	r.wake.Send()
}

// run tries what is due until ctx ends, and then waits for what is under way. While
// nothing has failed it sleeps.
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

// startScheduled begins what is due, and tells when the next is; zero: nothing has failed.
func (r *retrier) startScheduled(ctx context.Context, now time.Time) (next time.Time) {
	at, before := r.clock.At(now), r.failed
	r.failed = map[*server]*retryState{}
	first := 0 // tries of marks that are not confirmed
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
			if failedAt == 0 || !slot.usable || v.isTakenOut(at) || v.hasOperatorMark() {
				continue
			}
			rs := before[v]
			if rs == nil {
				rs = &retryState{next: now.Add(rand.N(pause))}
			}
			r.failed[v] = rs
			if unconfirmed := cfg.clearsOnRecovery() && v.isUnconfirmed(); unconfirmed != rs.unconfirmed {
				if rs.unconfirmed = unconfirmed; unconfirmed {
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

// retry connects to a server and draws the conclusions. final: the time of its mark is over.
func (r *retrier) retry(ctx context.Context, s *service, v *server, failedAt state.Time, final bool) {
	defer r.running.Add(-1)
	cfg := s.config.Load()
	timeout := connectTimeout(&cfg.Settings)
	if !final {
		timeout = min(timeout, retryTimeout)
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := r.connect(limited, s, v)
	if _, unable := errors.AsType[localError](err); unable || ctx.Err() != nil {
		return
	}
	v.checks.Add(1)
	s.recordConnectResult(v, err)
	v.confirmedFailure.Store(int64(failedAt))
	now := r.clock.At(time.Now())
	if err == nil {
		v.retriedFailure.Store(int64(failedAt))
		s.serverUp(v, now)
		return
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) {
		err = syscall.ETIMEDOUT // as it is with a client
	}
	if final {
		s.blacklist(v, err, now)
		return
	}
	v.lastFailure.Store(&serverFailure{now, err})
	s.notePresence(cfg, v, now)
}

// retriedServices are the services of which this node has the clients.
func (p *Proxy) retriedServices() (all []*service) {
	if !p.serving() {
		return nil
	}
	for _, f := range *p.frontends.Load() {
		if f.hasClients() {
			all = append(all, f.service)
		}
	}
	return all
}

// retryServer connects to a server as clients of its service are connected.
func (p *Proxy) retryServer(ctx context.Context, s *service, v *server) error {
	f := p.frontend(s.name)
	if f == nil || f.service != s || !p.engine.reserveFiles(1) {
		return localError{syscall.EMFILE}
	}
	defer p.engine.releaseFiles(1)
	c := &netConn{engine: p.engine.goroutineEngine(), frontend: f}
	conn, err := c.dial(ctx, v)
	if client := f.serverTLS.Load(); err == nil && client != nil {
		_, _ = conn.Write(localProxyHeader(f.settings.Load().ProxyOut)) // an error comes again
		conn, err = f.tlsToServer(ctx, client, conn, v, nil)
	}
	switch {
	case err == nil:
		conn.Close()
		return nil
	case isResourceError(err), isPortInUse(err):
		return localError{err}
	}
	return plainError(err)
}
