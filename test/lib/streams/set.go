package streams

import (
	"context"
	"fmt"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
)

// Set is long connections. Its methods must not be called concurrently.
type Set struct {
	dial    Dialer
	specs   []Spec    // one for each stream
	streams []*stream // nil where one has broken
	running sync.WaitGroup
}

// Open connects the streams, and returns when each has carried its first bytes. ctx limits only
// that. The caller closes the set.
func Open(ctx context.Context, dial Dialer, specs ...Spec) (*Set, error) {
	s := &Set{dial: dial}
	for _, spec := range specs {
		s.specs = append(s.specs, slices.Repeat([]Spec{spec}, spec.Count)...)
	}
	s.streams = make([]*stream, len(s.specs))
	if err := s.Reopen(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// Reopen replaces the streams that Check has reported as broken. After an error, those that are
// still missing are left out of reports until Reopen succeeds.
func (s *Set) Reopen(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(64) // below any listener's backlog
	for i, spec := range s.specs {
		if s.streams[i] != nil {
			continue
		}
		group.Go(func() error {
			opened, err := connect(ctx, s.dial, spec)
			if err != nil {
				return fmt.Errorf("open a stream (%v) to %s: %w", spec, spec.Addr, err)
			}
			s.streams[i] = opened
			s.running.Go(opened.run)
			return nil
		})
	}
	return group.Wait()
}

// Check waits until every stream has carried further bytes or has broken, and reports on the time
// since the previous Check. A stream that has done neither when ctx ends is closed, and has hung;
// ctx should leave at least half a second.
func (s *Set) Check(ctx context.Context) Report {
	// The idle streams are asked last, so that their exchanges do not stall the busy ones. They are
	// not left without time by a busy one that hangs.
	const headStart = 250 * time.Millisecond
	var idle, busy []int
	for i, c := range s.streams {
		switch {
		case c == nil:
		case c.spec.Kind == Idle:
			idle = append(idle, i)
		default:
			busy = append(busy, i)
			c.ask()
		}
	}
	wakeIdle := sync.OnceFunc(func() {
		for _, i := range idle {
			s.streams[i].ask()
		}
	})
	defer time.AfterFunc(headStart, wakeIdle).Stop()
	var r Report
	s.collect(ctx, busy, &r)
	wakeIdle()
	s.collect(ctx, idle, &r)
	slices.Sort(r.Stalls)
	return r
}

// collect waits for those streams, which have been asked, and adds them to r.
func (s *Set) collect(ctx context.Context, which []int, r *Report) {
	for _, i := range which {
		c := s.streams[i]
		if c.await(ctx) {
			r.Intact++
			if c.spec.Kind != Idle {
				r.Stalls = append(r.Stalls, time.Duration(c.stall.Swap(0)))
			}
		} else {
			r.Failures = append(r.Failures, c.failure)
			s.streams[i] = nil
		}
		r.Bytes += c.bytes.Swap(0)
	}
}

// ForgetStalls makes the next Check report only the stalls that end from now on.
func (s *Set) ForgetStalls() {
	for _, c := range s.streams {
		if c != nil {
			c.stall.Store(0)
		}
	}
}

// Drop closes n streams, chosen at random, for Reopen to replace.
func (s *Set) Drop(n int) {
	for _, i := range rand.Perm(len(s.streams))[:n] {
		if c := s.streams[i]; c != nil {
			c.end(net.ErrClosed)
			s.streams[i] = nil
		}
	}
}

// Close closes all connections.
func (s *Set) Close() {
	s.Drop(len(s.streams))
	s.running.Wait()
}
