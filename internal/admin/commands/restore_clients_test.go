package commands

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/state"
)

// TestRestorer: who restores a million clients on a busy machine hears after a while
// that it goes on, and nobody restores another backup meanwhile.
func TestRestorer(t *testing.T) {
	full := errors.New("no quorum")
	for _, c := range []struct {
		name    string
		each    time.Duration
		fails   bool
		known   int
		goesOn  bool
		err     error
		waited  time.Duration
		another error
	}{
		{"quick", time.Second, false, 40, false, nil, 4 * time.Second, nil},
		{"slow", 8 * time.Second, false, 10, true, nil, restoreTimeout, errRestoring},
		{"no quorum", time.Second, true, 20, false, full, 3 * time.Second, nil},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				calls := 0
				r := newRestorer(func(context.Context, batch) error {
					time.Sleep(c.each)
					if calls++; c.fails && calls == 3 {
						return full
					}
					return nil
				}, slog.New(slog.DiscardHandler))
				ctx, end := context.WithCancel(t.Context())
				var all sync.WaitGroup
				all.Go(func() { r.run(ctx) })
				batches := make([]batch, 4)
				for i := range batches {
					batches[i].clients = make([]state.Visit, 10)
				}
				start := time.Now()
				known, goesOn, err := r.restore(ctx, batches)
				if known != c.known || goesOn != c.goesOn || !errors.Is(err, c.err) || time.Since(start) != c.waited {
					t.Errorf("%d known, goes on %t, %v after %v", known, goesOn, err, time.Since(start))
				}
				synctest.Wait()
				if _, _, err := r.restore(ctx, batches[:1]); !errors.Is(err, c.another) {
					t.Errorf("another one: %v", err)
				}
				time.Sleep(time.Minute)
				if done, of := r.progress(); done != of {
					t.Errorf("%d of %d after a minute", done, of)
				}
				end()
				all.Wait()
			})
		})
	}
}

// TestRestoreArrives: a change that was given up on the way may be made all the same.
func TestRestoreArrives(t *testing.T) {
	unknown := &cluster.ProposeError{Outcome: cluster.Unknown, Err: errors.New("no quorum")}
	for _, c := range []struct {
		name  string
		err   error
		after time.Duration // until the change is there
		want  bool
		took  time.Duration
	}{
		{"late", unknown, 3*time.Second - time.Millisecond, true, 3 * time.Second},
		{"never", unknown, time.Hour, false, restoreTimeout},
		{"refused", errors.New("no such server"), 0, false, 0},
		{"not made", &cluster.ProposeError{Outcome: cluster.NotApplied, Err: errors.New("no leader")}, 0, false, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := state.New()
				m.Apply(state.Command{Time: 1000, Ops: []state.Op{state.SetLevel{Level: 2}}})
				change := time.AfterFunc(c.after, func() {
					m.Apply(state.Command{Time: 2000, By: "restore of b, me", Ops: []state.Op{state.Timestamp{Wall: 2000}, state.SetClients{Service: state.DefaultService}}})
				})
				defer change.Stop()
				start := time.Now()
				if got := awaitChange(t.Context(), m, "restore of b, me", c.err); got != c.want || time.Since(start) != c.took {
					t.Errorf("got %t after %v, want %t after %v", got, time.Since(start), c.want, c.took)
				}
			})
		})
	}
}
