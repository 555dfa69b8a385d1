package cluster

import (
	"strings"
	"testing"
	"time"

	"pen/test/racedetector"
)

// One node restarts at a time, and only while the others are ready, whoever leads by then.
func TestRestartPermits(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var all []*testNode
		for i := range 3 {
			n := c.start(i)
			n.Self.SetCapacity(Capacity{}, noVIP)
			all = append(all, n)
		}
		for _, n := range all {
			<-n.Joined()
		}
		c.proposeFirstSettings(all[0])
		refused := func(n *testNode, want string) {
			t.Helper()
			if err := n.RequestRestartPermit(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want %q", err, want)
			}
		}
		refused(all[0], "the leader has changed")
		time.Sleep(restartExclusive)
		if err := all[0].RequestRestartPermit(t.Context()); err != nil {
			t.Fatal(err)
		}
		refused(all[1], " restarts")
		refused(all[2], " restarts")
		time.Sleep(restartExclusive)
		if err := all[1].RequestRestartPermit(t.Context()); err != nil {
			t.Errorf("after the first one: %v", err)
		}
		c.kill(2)
		time.Sleep(restartExclusive)
		refused(all[0], "is not heard of")
	})
}
