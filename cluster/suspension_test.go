package cluster

import (
	"testing"
	"time"

	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// A suspended node must keep its connections until another node has served, and no longer.
func TestOnlyALaterHolderSupersedesASuspension(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, at, other int) {
		leader, follower := c.nodes[at], c.nodes[other]
		term := leader.Lease().Term
		check := func(when string, n *testNode, s Suspension, want bool) {
			t.Helper()
			if got := n.Transfers.Superseded(s); got != want {
				t.Errorf("%s: got %t, want %t", when, got, want)
			}
		}
		earlier, same := Suspension{Term: term - 1, Since: time.Now()}, Suspension{Term: term, Since: time.Now()}

		leader.Self.SetHolderStatus(HolderStatus{Keeps: true})
		time.Sleep(time.Second)
		check("the other node leads, but holds nothing", follower, earlier, false)
		leader.Self.SetHolderStatus(HolderStatus{Holding: true})
		time.Sleep(time.Second)
		check("it holds with a lease", follower, same, true)
		check("it has not reported since", follower, Suspension{Term: term, Since: time.Now()}, false)
		check("this node holds in a later term", leader, earlier, false)
		leader.Self.SetHolderStatus(HolderStatus{})
		time.Sleep(time.Second)
		check("it has held in a later term", follower, earlier, true)
		check("it has held in no later term", follower, same, false)

		follower.Self.SetHolderStatus(HolderStatus{Holding: true})
		time.Sleep(time.Second)
		check("it has yet to notice that it has no lease", leader, same, false)
		follower.Fallback.SetStatus(FallbackStatus{Since: time.Now()})
		time.Sleep(time.Second)
		check("it holds in fallback", leader, same, true)
		follower.Self.SetHolderStatus(HolderStatus{})
		follower.Fallback.SetStatus(FallbackStatus{})
		time.Sleep(time.Second)
		check("it has held in fallback", leader, same, true)
		check("its fallback ended earlier", leader, Suspension{Term: term, Since: time.Now()}, false)
	})
}

func TestASuspendedHolderGetsTheLeadershipBack(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		holder, second, third := c.formThree()
		holder.Self.SetHolderStatus(HolderStatus{Holding: true})
		term := holder.Lease().Term
		time.Sleep(time.Second)
		c.isolate(holder)
		await(t, "another leader", time.Second, func() bool { return second.Lease().Valid || third.Lease().Valid })
		holder.Self.SetHolderStatus(HolderStatus{Keeps: true, Suspension: Suspension{Term: term, Since: time.Now()}})
		c.lan.(*lan.Net).Partition(nil)
		await(t, "the holder to lead again", 5*time.Second, func() bool { return holder.Lease().Valid })
	})
}
