package cluster

import (
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

func TestAFlappingNodeRestsBeforeItPreempts(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.preempt, c.peers[0].Priority = time.Second, 2
		c.formThree()
		n := c.nodes[0]
		leads := func() bool { return n.Lease().Valid }
		for i := range uint64(maxRetreats) {
			await(t, "the preferred node to lead", 5*time.Second, leads)
			n.Self.SetHolderStatus(HolderStatus{Holding: true})
			n.Self.SetImpairment(Impairment{Cause: Impaired, Text: "firewall"})
			await(t, "a move", 5*time.Second, func() bool { return n.Transfers.FaultMoves() == i+1 })
			n.Self.SetHolderStatus(HolderStatus{})
			n.Self.SetImpairment(Impairment{})
		}
		if time.Sleep(retreatRest - time.Second); leads() {
			t.Error("the addresses have returned before the end of the rest")
		}
		await(t, "their return", 5*time.Second, leads)
	})
}
