package cluster

import (
	"errors"
	"os"
	"testing"

	"pen/test/lib/racedetector"
)

// After its shutdown, raft still queues about every second barrier. The bubble fails if a goroutine
// goes on waiting for one.
func TestAwaitLeavesNoGoroutineBehind(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		holder := c.form()
		core := c.nodes[holder].core.Load()
		c.kill(holder)
		for range 20 {
			if err := core.await(t.Context(), core.raft.Barrier(0)); !errors.Is(err, os.ErrClosed) {
				t.Errorf("got %v, want %v", err, os.ErrClosed)
			}
		}
	})
}
