package cluster

import (
	"testing"
	"time"

	"pen/test/racedetector"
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
