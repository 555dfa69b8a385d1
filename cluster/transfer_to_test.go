package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync/atomic"
	"testing"
	"time"

	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// TestGiveAway: a holder names who can do more. All show why, and know that the next such
// move has to wait; who was worse is not asked before the others.
func TestGiveAway(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range 3 {
			c.start(i)
		}
		was := c.holder()
		await(t, "three members", 10*time.Second, c.members(3))
		c.allEligible(was)
		to := (was + 1) % 3
		const why = "reaches no server of service web; lb2 does"
		if err := c.nodes[was].Transfers.ToBetterHolder(t.Context(), c.nodes[to].Status().Self, why); err != nil {
			t.Fatal(err)
		}
		c.nodes[was].Self.SetImpairment(Impairment{Cause: Impaired, Text: "reaches no server of service web"})
		for i, n := range c.nodes {
			await(t, "all know why, and that the next one waits", 5*time.Second, func() bool {
				wait := time.Until(n.Transfers.MoveCooldownEnd())
				return n.Status().LastChange.Reason == "transfer: "+why && wait > 0 && wait <= time.Minute
			})
			if err := n.Transfers.ToBetterHolder(t.Context(), c.nodes[was].Status().Self, why); err == nil {
				t.Errorf("node %d gives the address to one that is impaired, or without having it", i)
			}
		}
		successor := c.nodes[to]
		await(t, "it is not eligible", 5*time.Second, func() bool {
			for _, m := range successor.Status().Members {
				if m.ID == c.nodes[was].Status().Self {
					return !m.Eligible && m.Why == "reaches no server of service web"
				}
			}
			return false
		})
		if err := successor.Transfer(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		await(t, "the third one leads", 5*time.Second, func() bool { return c.nodes[3-was-to].Lease().Valid })
	})
}

// The last report of a node that has lost its power says for a while that it would do better.
func TestImpairedLeaderDoesNotWaitForASilentNode(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, network := newTestCluster(t, 3), lan.New()
		c.lan = network
		for i := range 3 {
			c.start(i)
		}
		at := c.holder()
		await(t, "three members", 10*time.Second, c.members(3))
		c.allEligible(at)
		c.nodes[(at+1)%3].Self.SetEligible(false, "no carrier")
		time.Sleep(time.Second)
		gone := c.peers[(at+2)%3].Addr.Addr()
		network.Partition(func(a, b netip.Addr) bool { return a == gone || b == gone })
		c.propose(at, 1)
		leader := c.nodes[at]
		leader.Self.SetImpairment(Impairment{Cause: Impaired, Text: "reaches no server of service web"})
		if !leader.Transfers.Claim().Outdone {
			t.Fatal("the other node is not even waited for")
		}
		await(t, "the leader may hold the address", c.hb*3/2, func() bool { return !leader.Transfers.Claim().Outdone })
	})
}

// Nor may that report delay the fallback of an impaired node whose peer was the holder.
func TestImpairedSurvivorDoesNotWaitForItsSilentPeer(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, network := newTestCluster(t, 2), lan.New()
		c.lan = network
		for i := range 2 {
			c.start(i)
		}
		at := c.holder()
		await(t, "two members", 10*time.Second, c.members(2))
		c.allEligible(at)
		survivor := c.nodes[1-at]
		survivor.Self.SetImpairment(Impairment{Cause: Impaired, Text: "reaches no server of service web"})
		time.Sleep(time.Second)
		if !survivor.Transfers.Claim().Outdone {
			t.Fatal("the living holder is not the better one")
		}
		network.Partition(func(netip.Addr, netip.Addr) bool { return true })
		await(t, "the survivor may hold the address", c.hb*3/2, func() bool { return !survivor.Transfers.Claim().Outdone })
	})
}

// A founder learns the settings at about the same time as the others, and then takes the addresses.
func TestTransferIsCalledOffWhenTheLeaderBecomesEligible(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		var begun atomic.Int32
		c.beforeTransfer = func(_ context.Context, n *Node) error {
			begun.Add(1)
			n.Self.SetEligible(true, "")
			return nil
		}
		for i := range 3 {
			c.start(i)
		}
		at := c.holder()
		await(t, "three members", 10*time.Second, c.members(3))
		c.allEligible(at)
		leader, before := c.nodes[at], begun.Load()
		term := leader.Lease().Term
		leader.Self.SetEligible(false, "it does not know the settings yet")
		time.Sleep(time.Second)
		if got := begun.Load() - before; got != 1 {
			t.Errorf("%d transfers were begun, want 1", got)
		}
		if l := leader.Lease(); !l.Valid || l.Term != term {
			t.Errorf("the lease is %+v, want one of term %d", l, term)
		}
	})
}

// A drained node takes no addresses, however many it could hold.
func TestDrainedLeaderYieldsToANodeThatHoldsFewer(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range 3 {
			c.start(i)
		}
		at := c.holder()
		await(t, "three members", 10*time.Second, c.members(3))
		c.allEligible(at)
		leader, other := c.nodes[at], c.nodes[(at+1)%3]
		other.Self.SetFitness(Fitness{Capacity: Capacity{Addresses: 1}, Text: "1 of 2 addresses: no carrier"})
		c.nodes[(at+2)%3].Self.SetEligible(false, "no carrier")
		time.Sleep(time.Second)
		if err := leader.Drain(t.Context(), "ann", fmt.Sprint("lb", at)); err != nil {
			t.Fatal(err)
		}
		await(t, "the node that can hold one address leads", 5*time.Second, func() bool { return other.Lease().Valid })
	})
}

func TestDrainedHolderWaitsForASlowSuccessor(t *testing.T) {
	for name, end := range map[string]func(*testNode, *atomic.Bool){
		"until that is ready":  func(_ *testNode, slow *atomic.Bool) { slow.Store(false) },
		"until it is impaired": func(n *testNode, _ *atomic.Bool) { n.Self.SetImpairment(Impairment{Cause: Impaired}) },
	} {
		racedetector.BubbleOrSkip(t, func(t *testing.T) {
			c := newTestCluster(t, 3)
			var slow atomic.Bool
			c.beforeTransfer = func(context.Context, *Node) error {
				if slow.Load() {
					return errors.New("not ready in time")
				}
				return nil
			}
			holder, _, _ := c.formThree()
			holder.Self.SetHolderStatus(HolderStatus{Holding: true})
			slow.Store(true)
			must(t, holder.Drain(t.Context(), "ann", holder.ID()))
			restsAt(t, holder)
			end(holder, &slow)
			await(t, "it waits only "+name, 3*time.Second, func() bool { return !holder.Lease().Valid })
		})
	}
}
