package backend

import (
	"errors"
	"io"
	"strings"
	"testing"

	"pen/internal/health"
	"pen/state"
)

func TestCheckCountsOnlyWhileItsServerIsWatched(t *testing.T) {
	for _, watched := range []bool{true, false} {
		var v Server
		v.watched.Store(watched)
		counts := v.recordVerdict(health.Result{Down: true, Err: io.EOF}, 1)
		if down := v.down.Load() != nil; counts != watched || down != watched {
			t.Errorf("watched %v: the check counts %v, the server is down %v", watched, counts, down)
		}
	}
}

func TestReasonOfAVerdictFitsTheState(t *testing.T) {
	var v Server
	v.watched.Store(true)
	v.recordVerdict(health.Result{Down: true, Err: errors.New("no\n" + strings.Repeat("ä", state.MaxReason))}, 1)
	if got, want := v.downNow().Reason, "no "+strings.Repeat("ä", state.MaxReason/2-2); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
