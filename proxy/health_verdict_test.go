package proxy

import (
	"io"
	"testing"

	"pen/internal/health"
)

func TestCheckCountsOnlyWhileItsServerIsWatched(t *testing.T) {
	for _, watched := range []bool{true, false} {
		var v server
		v.watched.Store(watched)
		counts := v.recordVerdict(health.Result{Down: true, Err: io.EOF}, 1)
		if down := v.down.Load() != nil; counts != watched || down != watched {
			t.Errorf("watched %v: the check counts %v, the server is down %v", watched, counts, down)
		}
	}
}
