package cluster

import (
	"runtime"
	"testing"

	"pen/test/lib/racedetector"
)

// A leader that becomes ready just after the last check must not take the addresses only to lose them.
func TestNoTermBeginsOnceATransferIsDecided(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		h := c.form()
		c.allEligible(h)
		c.releaseOnRequest(h)
		leader, begins := c.nodes[h], make(chan bool, 1)
		plan := transferPlan{needless: func() bool {
			go func() { begins <- !leader.Transfers.Claim().Defers && leader.Lease().Valid }()
			for i := 0; i < 10_000 && len(begins) == 0; i++ { // a bubble's time stands still at a mutex
				runtime.Gosched()
			}
			return false
		}}
		if err := leader.Transfers.transferLeadership(t.Context(), leader.core.Load(), plan); err != nil {
			t.Fatal(err)
		}
		if <-begins {
			t.Error("the leader could begin a term after its transfer was decided")
		}
	})
}
