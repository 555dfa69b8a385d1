package cluster

import (
	"testing"
	"testing/synctest"
	"time"

	"pen/test/lib/racedetector"
)

func TestTakeoverOutlivesRestartsUntilThereIsALeader(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.start(0)
		c.start(1)
		c.holder()
		await(t, "two members", 10*time.Second, c.members(2))
		c.kill(1)
		restart := func() time.Time {
			time.Sleep(5 * time.Second)
			c.kill(0)
			n := c.start(0)
			time.Sleep(time.Second)
			return n.Self.status.load().fallbackEnded
		}
		taken := time.Now()
		c.nodes[0].Fallback.SetStatus(FallbackStatus{Since: taken, Term: 2})
		for range 2 {
			if got := restart(); !got.Equal(taken) {
				t.Errorf("alone it reports %v, want %v", got, taken)
			}
		}
		c.start(1)
		c.holder()
		if got := restart(); !got.IsZero() {
			t.Errorf("after a quorum it still reports %v", got)
		}
	})
}

// Raft may still remember the leader during a takeover, and the process may end at any moment.
func TestOnlyATakeoverIsMarkedAndAtOnce(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, _, follower int) {
		f, now := c.nodes[follower].Fallback, time.Now()
		for _, tt := range []struct {
			name   string
			status FallbackStatus
			want   bool
		}{
			{"the incumbent keeps the address", FallbackStatus{Since: now, Incumbent: true}, false},
			{"its fallback ends", FallbackStatus{}, false},
			{"a takeover", FallbackStatus{Since: now}, true},
			{"the gateway answers", FallbackStatus{Since: now, Gateway: true}, true},
			{"there is a leader again", FallbackStatus{}, false},
		} {
			f.SetStatus(tt.status)
			synctest.Wait()
			_, err := f.store.Disk.Read(markerName)
			if got := err == nil; got != tt.want {
				t.Errorf("%s: the marker exists: got %t, want %t", tt.name, got, tt.want)
			}
		}
	})
}
