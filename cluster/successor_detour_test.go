package cluster

import (
	"net/netip"
	"testing"
	"time"

	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

func TestLeadershipReachesAHolderThatTheLeaderDoesNot(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, network := newTestCluster(t, 3), lan.New()
		c.lan = network
		leader, hidden, between := c.formThree()
		for _, n := range []*testNode{hidden, between, leader} {
			n.Self.SetEligible(false, "check down")
			time.Sleep(time.Second)
		}
		third := between.cfg.Self.Addr()
		network.Partition(func(a, b netip.Addr) bool { return a != third && b != third })
		restsAt(t, leader)
		hidden.Self.SetEligible(true, "")
		restsAt(t, hidden)
	})
}

// The hidden node has just started, and turns out not to be eligible.
func TestDetourGivesADrainedNodeNoAddresses(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, network := newTestCluster(t, 3), lan.New()
		c.lan = network
		leader, hidden, drained := c.formThree()
		leader.Self.SetHolderStatus(HolderStatus{Holding: true})
		must(t, leader.Drain(t.Context(), "test", drained.ID()))
		hidden.Self.SetFitness(Unable(NoSettings))
		third := drained.cfg.Self.Addr()
		network.Partition(func(a, b netip.Addr) bool { return a != third && b != third })
		restsAt(t, leader)
		leader.Self.SetHolderStatus(HolderStatus{})
		leader.Self.SetEligible(false, "check down")
		restsAt(t, drained)
		if drained.Transfers.Claim().OverridesDrain {
			t.Error("the drained node would take the addresses")
		}
	})
}

// A slow provider may keep a new leader from holding for a long time.
func TestOnlyALeaderThatCanHoldIsExpectedToTake(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.lan = lan.New()
		leader, other, third := c.formThree()
		before := leader.Lease().Term - 1
		for range 20 {
			if time.Sleep(c.hb / 3); !other.Transfers.SuccessorTakes(before) {
				t.Fatal("an eligible leader is not expected to take the addresses")
			}
		}
		other.Self.SetEligible(false, "check down")
		third.Self.SetEligible(false, "check down")
		time.Sleep(c.hb)
		leader.Self.SetEligible(false, "check down")
		await(t, "no successor to be expected", c.hb, func() bool { return !other.Transfers.SuccessorTakes(before) })
	})
}
