package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"
)

// TestSuccessorAfterAFailure: the best successor did not take the address a moment ago, and
// is still the best by its rank.
func TestSuccessorAfterAFailure(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name      string
		notBefore time.Time
		best      string
		inBackoff bool
		serves    bool
		another   string
		want      string
	}{
		{name: "the first time", best: "a", another: "b", want: "a"},
		{name: "nobody is there"},
		{name: "it failed, and another is there", best: "a", inBackoff: true, another: "b", want: "b"},
		{name: "it failed, and nobody else is there", best: "a", inBackoff: true},
		{name: "it failed, and this node can hold it", best: "a", inBackoff: true, serves: true, another: "b"},
		{name: "it was given away a moment ago", notBefore: now.Add(time.Second), best: "a", another: "b"},
	} {
		p := transferPolicy{notBefore: c.notBefore}
		if got := p.successor(now, c.best, c.inBackoff, c.serves, c.another); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

// When a switch fails, all nodes lose its addresses, but they do not notice at the same moment.
func TestOnlyALastingLossOfCapacityMovesTheAddresses(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n, fewer := c.nodes[leader], Fitness{Capacity: Capacity{Addresses: 1}}
		n.Self.SetHolderStatus(HolderStatus{Holding: true})
		term := n.Lease().Term
		for range 2 {
			n.Self.SetFitness(fewer)
			time.Sleep(c.hb * 3 / 4)
			n.Self.SetEligible(true, "")
			time.Sleep(time.Second)
		}
		if got := n.Lease(); !got.Valid || got.Term != term {
			t.Fatalf("after two short losses: got %+v, want the lease of term %d", got, term)
		}
		n.Self.SetFitness(fewer)
		await(t, "the move", 3*c.hb, func() bool { return c.nodes[follower].Lease().Valid })
		time.Sleep(c.hb)
		if got := time.Until(c.nodes[follower].Transfers.MoveCooldownEnd()); got <= 0 {
			t.Errorf("the new holder's cooldown ends in %v, want it to be running", got)
		}
		if got := n.Transfers.FaultMoves(); got != 0 {
			t.Errorf("%d moves are blamed on a fault, want 0", got)
		}
	})
}

func TestWhichMovesCountAsAFaultOfTheHolder(t *testing.T) {
	for _, tt := range []struct {
		name             string
		cause            Cause
		holding, drained bool
		want             uint64
	}{
		{name: "an impaired holder", cause: Impaired, holding: true, want: 1},
		{name: "a failed tracked check", cause: TrackFailed, holding: true},
		{name: "an impaired leader that held nothing", cause: Impaired},
		{name: "an impaired holder that is drained", cause: Impaired, holding: true, drained: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
				n, other := c.nodes[leader], c.nodes[follower]
				other.Self.SetEligible(false, "no carrier")
				time.Sleep(ms)
				n.Self.SetHolderStatus(HolderStatus{Holding: tt.holding})
				n.Self.SetImpairment(Impairment{Cause: tt.cause})
				if tt.drained {
					must(t, n.Drain(t.Context(), "ann", n.ID()))
				}
				other.Self.SetEligible(true, "")
				time.Sleep(time.Second)
				if got := n.Transfers.FaultMoves(); got != tt.want || !other.Lease().Valid {
					t.Errorf("got %d moves for a fault, want %d; it has moved: %t", got, tt.want, other.Lease().Valid)
				}
				if got := time.Until(other.Transfers.MoveCooldownEnd()); got > 0 {
					t.Errorf("a cooldown of %v has begun, want none", got)
				}
			})
		})
	}
}

// Each attempt sends the list of all connections to the other nodes.
func TestADrainedHolderPausesBetweenFailedTransfers(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[leader]
		var attempts atomic.Int32
		n.Transfers.before = func(context.Context, ID) error {
			attempts.Add(1)
			return errors.New("not ready in time")
		}
		n.Self.SetHolderStatus(HolderStatus{Holding: true})
		must(t, n.Drain(t.Context(), "ann", n.ID()))
		time.Sleep(2500 * ms)
		if got := attempts.Load(); got != 3 {
			t.Errorf("got %d attempts in 2.5 s, want 3", got)
		}
		n.Self.SetHolderStatus(HolderStatus{})
		await(t, "the transfer, which resets nothing now", 2*time.Second, func() bool { return c.nodes[follower].Lease().Valid })
	})
}

func TestALeaderThatCannotServeSkipsASuccessorThatIsNotReady(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
		best, ready := (leader+1)%3, (leader+2)%3
		c.setPriority(best, 10)
		c.releaseOnRequest(leader)
		disks[best].stall()
		c.propose(leader, 1)
		c.nodes[leader].Self.SetEligible(false, "no carrier")
		await(t, "the ready node to lead", c.hb/2, func() bool { return c.nodes[ready].Lease().Valid })
	})
}
