package backend

import (
	"testing"

	"pen/state"
)

func TestStatsHideTheExpectedTextOfAStoredReason(t *testing.T) {
	v := newWorld(t, 1).Server(0)
	v.down.Store(&state.Down{Since: 1, Reason: `HTTP 200, and no "secret" in its body`})
	if got, want := v.stats().Down.Reason, "HTTP 200, and its body lacks the expected text"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
