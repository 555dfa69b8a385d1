package transport

import (
	"testing"
	"testing/synctest"
)

// gossipInBubble is synctest.Test, but not under the race detector: that of Go 1.26 crashes now and
// then on memberlist's many timers in a bubble. Gossip runs under it in package cluster, on real
// sockets.
func gossipInBubble(t *testing.T, f func(*testing.T)) {
	t.Helper()
	if raceDetector {
		t.Skip("in a bubble: not under the race detector")
	}
	synctest.Test(t, f)
}
