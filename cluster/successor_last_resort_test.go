package cluster

import (
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

// An impaired node gets the addresses only from a leader that can hold none.
func TestImpairedNodeIsTheLastResort(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range 3 {
			c.start(i)
			c.releaseOnRequest(i)
		}
		await(t, "three voters", 10*time.Second, c.members(3))
		h := c.holder()
		impaired, down := c.nodes[(h+1)%3], c.nodes[(h+2)%3]
		impaired.Self.SetImpairment(Impairment{Cause: Impaired, Text: "its firewall drops the service"})
		down.Self.SetEligible(false, "check down")
		await(t, "the leader to be told", 2*time.Second, func() bool { return c.nodes[h].Transfers.situation(c.nodes[h].core.Load()).Best().ID == "" })
		c.nodes[h].Self.SetEligible(false, "check down")
		await(t, "the impaired node to lead", 5*time.Second, func() bool { return impaired.Lease().Valid })
		if impaired.Transfers.Claim().Outdone {
			t.Error("it would not take the addresses")
		}
	})
}
