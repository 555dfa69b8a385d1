package backend

import (
	"errors"
	"testing"

	"pen/internal/health"
	"pen/state"
)

func TestAReplicaHasFailedOnlySinceItDied(t *testing.T) {
	var v Server
	v.watched.Store(true)
	for _, step := range []struct {
		reason   string
		at, want state.Time
	}{
		{"a standby, not the primary", 1, 1},
		{"a standby, not the primary", 2, 1},
		{"connection refused", 3, 3},
		{"no answer in 1 s", 4, 3},
		{"a second primary", 5, 5},
		{"a second primary; connection refused", 6, 5},
		{"a second primary", 7, 5},
		{"a standby, not the primary", 8, 8},
	} {
		v.recordVerdict(health.Result{Down: true, Err: errors.New(step.reason)}, step.at)
		if got := v.downNow().Since; got != step.want {
			t.Errorf("%q at %d: got down since %d, want %d", step.reason, step.at, got, step.want)
		}
	}
}
