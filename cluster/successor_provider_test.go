package cluster

import (
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

// formThree starts three nodes, and returns the leader first.
func (c *testCluster) formThree() (leader, second, third *testNode) {
	for i := range 3 {
		c.start(i)
		c.releaseOnRequest(i)
	}
	await(c.t, "three voters", 10*time.Second, c.members(3))
	time.Sleep(time.Second)
	h := c.holder()
	return c.nodes[h], c.nodes[(h+1)%3], c.nodes[(h+2)%3]
}

// restsAt fails unless n leads soon, and stays in that term.
func restsAt(t *testing.T, n *testNode) {
	t.Helper()
	time.Sleep(5 * time.Second)
	before := n.Lease()
	time.Sleep(5 * time.Second)
	if now := n.Lease(); !now.Valid || now.Term != before.Term {
		t.Fatalf("%s had the lease %+v and has %+v, want one valid term", n.cfg.Node, before, now)
	}
}

func (n *testNode) failAtProvider() {
	n.Self.SetStanding(Failing)
	n.Self.SetImpairment(Impairment{Cause: Impaired, Text: "announce exec: HTTP 503"})
}

func TestAddressesReturnToTheLastHolder(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		last, unproven, trusted := newTestCluster(t, 3).formThree()
		last.Self.SetHolderStatus(HolderStatus{Holding: true})
		unproven.Self.SetStanding(Unproven)
		time.Sleep(time.Second)
		must(t, last.Drain(t.Context(), "test", last.ID()))
		restsAt(t, trusted)
		last.Self.SetHolderStatus(HolderStatus{})
		trusted.failAtProvider()
		restsAt(t, unproven)
		last.failAtProvider()
		unproven.failAtProvider()
		restsAt(t, last)
		if !last.Transfers.Claim().OverridesDrain {
			t.Error("the drained node would not serve")
		}
		trusted.Self.SetStanding(Unproven)
		trusted.Self.SetImpairment(Impairment{})
		restsAt(t, trusted)
	})
}

func TestUnprovenNodeDoesNotPreempt(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.preempt, c.peers[0].Priority = time.Second, 2
		c.formThree()
		preferred := c.nodes[0]
		restsAt(t, preferred)
		preferred.Self.SetStanding(Unproven)
		c.nodes[2].failAtProvider()
		must(t, preferred.Transfer(t.Context(), c.nodes[1].ID()))
		restsAt(t, c.nodes[1])
	})
}

// A node may have heard of a term through a third node, without ever entering it.
func TestRecoveryForgetsTheLastHolder(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.formThree()
		n := c.nodes[0]
		c.nodes[1].Self.recordTenure(tenure{Node: parseID(c.nodes[2].ID()), Term: 100})
		time.Sleep(time.Second)
		c.kill(1)
		c.kill(2)
		time.Sleep(time.Minute)
		must(t, n.Recover(t.Context(), "test", "shop"))
		restsAt(t, n)
		n.Self.SetHolderStatus(HolderStatus{Holding: true})
		if got, want := n.reports.build().LastHeld, (tenure{parseID(n.ID()), n.Lease().Term, n.cfg.Self}); got != want {
			t.Errorf("it reports %v as the last holder, want %v", got, want)
		}
	})
}
