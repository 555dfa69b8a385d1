package cluster

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pen/test/lib/racedetector"
)

// Without a new election the old leader's heartbeats would keep every node from a lease.
func TestTheAddressFindsAHolderAfterAFailedTransfer(t *testing.T) {
	for name, disturb := range map[string]func(c *testCluster, successor *testNode, cancel func()){
		"the operator interrupts it": func(_ *testCluster, _ *testNode, cancel func()) { cancel() },
		"the successor loses power":  func(c *testCluster, successor *testNode, _ func()) { c.isolate(successor) },
	} {
		t.Run(name, func(t *testing.T) {
			withSickDisks(t, 3, func(t *testing.T, c *testCluster, _ []sickDisk, holder int) {
				old, successor := c.nodes[holder], c.nodes[(holder+1)%3]
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				result := make(chan error, 1)
				go func() { result <- old.Transfer(ctx, successor.ID()) }()
				await(t, "the end of the lease", c.hb, func() bool { return old.Lease().Transferring })
				disturb(c, successor, cancel)
				if err := <-result; err == nil {
					t.Error("the transfer reports success")
				}
				began := time.Now()
				c.holder()
				if got, want := time.Since(began), 2*c.hb; got > want {
					t.Errorf("the next lease begins after %v, want at most %v", got, want)
				}
			})
		})
	}
}

func TestATransferToALaggingNodeCostsNoLease(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		n, lagging := c.nodes[holder], (holder+1)%3
		term := n.Lease().Term
		disks[lagging].stall()
		err := n.Transfer(t.Context(), c.nodes[lagging].ID())
		if want := "did not catch up"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if got := n.Lease(); !got.Valid || got.Term != term {
			t.Errorf("got %+v, want the lease of term %d", got, term)
		}
	})
}

func TestASlowerSuccessorCatchesUpUnderLoad(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		n, successor := c.nodes[holder], (holder+1)%3
		c.releaseOnRequest(holder)
		disks[successor].slow(10 * ms)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() {
			for i := 0; ctx.Err() == nil; i++ {
				n.Propose(ctx, permit(i))
				time.Sleep(3 * ms)
			}
		}()
		time.Sleep(20 * ms)
		must(t, n.Transfer(t.Context(), c.nodes[successor].ID()))
	})
}

// Raft gives the transfer up before the successor has stored its own vote.
func TestATransferWaitsForTheCampaignOfASlowSuccessor(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		successor := (holder + 1) % 3
		c.releaseOnRequest(holder)
		disks[successor].slow(500 * ms)
		c.propose(holder, 1)
		time.Sleep(2 * time.Second)
		must(t, c.nodes[holder].Transfer(t.Context(), c.nodes[successor].ID()))
	})
}

func TestOnlyAnExitingHolderAcceptsASuccessorThatHoldsFewer(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[leader]
		c.nodes[follower].Self.SetFitness(Fitness{Capacity: Capacity{Addresses: 1}})
		time.Sleep(time.Second)
		if err := n.Transfer(t.Context(), ""); !errors.Is(err, ErrNoCandidate) {
			t.Errorf("got %v, want %v", err, ErrNoCandidate)
		}
		must(t, n.TransferBeforeExit(t.Context()))
	})
}

// The successor could not forward the packets of the draining node's connections.
func TestOnlyAForcedTransferResetsADrain(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		holder, successor, draining := c.formThree()
		must(t, holder.TransferIfPrepared(t.Context(), successor.ID()))
		holder, successor = successor, holder
		draining.Self.SetDraining(1)
		c.cutBetween(successor, draining)
		time.Sleep(2 * reportLifetime)
		err := holder.TransferIfPrepared(t.Context(), successor.ID())
		if want := "which still drains its connections"; err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		var prepared atomic.Bool
		holder.Transfers.before = func(context.Context, ID) error {
			prepared.Store(true)
			return nil
		}
		must(t, holder.Transfer(t.Context(), successor.ID()))
		if !prepared.Load() {
			t.Error("the forced transfer has not prepared the drain of the holder's own connections")
		}
	})
}

// A leader that took the addresses during the transfer would have prepared no drain for them.
func TestANewLeaderOnSlowDisksHoldsBeforeItPreparesATransfer(t *testing.T) {
	const takesAfter = 300 * ms
	for _, tt := range []struct {
		name     string
		transfer func(*Node, context.Context, string) error
		eligible bool
		want     time.Duration
	}{
		{"it is about to serve", (*Node).TransferIfPrepared, true, takesAfter},
		{"it will not serve", (*Node).TransferIfPrepared, false, 0},
		{"the transfer is forced", (*Node).Transfer, true, 0},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withUncommittedTerm(t, func(t *testing.T, _ *testCluster, leader *testNode, resume func()) {
				time.Sleep(time.Second) // the pending write shows that the disk is slow
				leader.Self.SetEligible(tt.eligible, "")
				began, got := time.Now(), time.Duration(-1)
				leader.Transfers.before = func(context.Context, ID) error {
					got = time.Since(began)
					resume()
					return nil
				}
				taking := time.AfterFunc(takesAfter, func() { leader.Self.SetHolderStatus(HolderStatus{Holding: true}) })
				defer taking.Stop()
				must(t, tt.transfer(leader.Node, t.Context(), ""))
				if got < tt.want || got > tt.want+2*leaderRetry {
					t.Errorf("it prepares after %v, want %v", got, tt.want)
				}
			})
		})
	}
}

func TestTheLeadershipApproachesABetterHolderThatTheLeaderDoesNotHear(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		holder, better, between := c.formThree()
		c.cutBetween(holder, better)
		time.Sleep(2 * reportLifetime)
		must(t, holder.Transfers.ToBetterHolder(t.Context(), better.Status().Self, "it reaches more servers"))
		await(t, "the node that hears both to lead", c.hb, func() bool { return between.Lease().Valid })
	})
}

func TestANodeThatKeepsYieldingToABetterHolderRests(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n, other := c.nodes[leader], c.nodes[follower]
		for i := range maxRetreats {
			if i > 0 {
				must(t, other.Transfer(t.Context(), n.ID()))
				time.Sleep(c.hb)
			}
			must(t, n.Transfers.ToBetterHolder(t.Context(), other.Status().Self, "it reaches more servers"))
			time.Sleep(c.hb)
		}
		if got := n.Self.Impairment().Cause; got != Impaired {
			t.Errorf("got the cause %q, want %q", got, Impaired)
		}
	})
}
