package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/base/wait"
	"pen/test/lib/racedetector"
)

// A leader that served before that would send known clients to other servers.
func TestALeaderHasCaughtUpOnlyWithTheChangesOfEarlierTerms(t *testing.T) {
	withUncommittedTerm(t, func(t *testing.T, c *testCluster, leader *testNode, resume func()) {
		time.Sleep(3 * time.Second) // longer than one attempt to catch up
		if got := leader.Lease(); !got.Valid || got.CaughtUp || wait.IsClosed(leader.CaughtUp()) {
			t.Errorf("with %d entries: got %+v, want a lease that has not caught up", len(entries(leader)), got)
		}
		resume()
		await(t, "the leader to catch up", c.hb, func() bool { return leader.Lease().CaughtUp })
		if got := len(entries(leader)); got != 1 {
			t.Errorf("it has caught up with %d entries, want 1", got)
		}
		for _, n := range c.nodes {
			await(t, "each node to catch up", c.hb, func() bool { return wait.IsClosed(n.CaughtUp()) })
		}
	})
}

// A change that is not applied yet may be what makes the leader eligible.
func TestALeaderCatchesUpBeforeItDecidesOnATransfer(t *testing.T) {
	withUncommittedTerm(t, func(t *testing.T, _ *testCluster, leader *testNode, resume func()) {
		var begun atomic.Bool
		leader.Transfers.after = func() { begun.Store(true) }
		leader.Transfers.before = func(context.Context, ID) error {
			begun.Store(true)
			return nil
		}
		leader.Self.SetImpairment(Impairment{Cause: Impaired})
		time.Sleep(time.Second)
		if begun.Load() {
			t.Error("a transfer has begun before the leader has caught up")
		}
		resume()
		await(t, "a transfer", time.Second, begun.Load)
	})
}

// A node that is elected again can have its lease before it has recorded the new term.
func TestCatchingUpInAnEarlierTermDoesNotCount(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, _ int) {
		n := c.nodes[leader]
		synctest.Wait()
		n.leaders.record.update(func(l *leaders) { l.own.Term-- })
		if got := n.Lease(); !got.Valid || got.CaughtUp {
			t.Errorf("got %+v, want a lease that has not caught up", got)
		}
	})
}

// The recovered cluster has a holder of its own, whatever majority is left here.
func TestANodeThatARecoveryHasLeftBehindHoldsNothing(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[leader]
		recovered := c.nodes[follower].mux.Hello()
		recovered.Generation++
		n.onNewerGeneration(recovered)
		if got := n.Lease(); got.Valid {
			t.Errorf("got %+v, want no lease", got)
		}
		c.kill(follower)
		time.Sleep(time.Second)
		if mayFallBack(n) || n.Fallback.SetActive(true) {
			t.Error("it may hold the address in fallback")
		}
		if !n.Fallback.SetActive(false) {
			t.Error("it cannot leave fallback")
		}
	})
}

func TestANodeThatHasNotJoinedHoldsNothing(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		n := newTestCluster(t, 2).start(0)
		n.Fallback.SetEnabled(true)
		n.Fallback.SetStatus(FallbackStatus{Since: time.Now()})
		n.Fallback.SendAlive()
		n.AwaitSlowVoters(t.Context())
		n.AnnounceRelease(1)
		time.Sleep(time.Second)
		if n.Lease().Valid || n.Fallback.PeerEvidence().Pair || n.Fallback.SetActive(true) {
			t.Error("it may hold the address")
		}
		if got := n.ApplyLag(); got != 0 {
			t.Errorf("it lags by %d entries, want 0", got)
		}
		if n.Transfers.Superseded(Suspension{Since: time.Now()}) {
			t.Error("it knows of another holder")
		}
	})
}
