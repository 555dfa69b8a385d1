// Package racedetector is for the tests that cannot run under the race detector. `make simulations`
// runs them without it.
package racedetector

import (
	"testing"
	"testing/synctest"
)

// BubbleOrSkip is synctest.Test, but skips under the race detector: that of Go 1.26 crashes now and
// then where as many timers fire in a bubble as Raft and gossip have. The same code runs under it
// in the tests of nodes on real sockets.
func BubbleOrSkip(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if Enabled {
		t.Skip("in a bubble: not under the race detector")
	}
	synctest.Test(t, f)
}
