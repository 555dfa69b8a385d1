package cluster

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// leaderSigns is the part of PeerEvidence that keeps a node away from the address.
type leaderSigns struct{ leads, hasLease, mayHaveLease bool }

func checkLeaderSigns(t *testing.T, when string, n *testNode, want leaderSigns) {
	t.Helper()
	e := n.Fallback.PeerEvidence()
	if got := (leaderSigns{e.Leader, e.HasLease, e.MayHaveLease}); got != want {
		t.Errorf("%s: got %+v, want %+v", when, got, want)
	}
}

func TestALeaderCountsOnlyWhileItRuns(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[follower]
		checkLeaderSigns(t, "on the leader", c.nodes[leader], leaderSigns{})
		checkLeaderSigns(t, "on the follower", n, leaderSigns{leads: true, hasLease: true, mayHaveLease: true})
		if got := n.Fallback.PeerEvidence(); got.Refuses || got.Learner || got.Fallback != nil {
			t.Errorf("got %+v, want no refusal, no learner and no fallback", got)
		}
		c.nodes[leader].stop()
		await(t, "the exit", c.hb/4, func() bool { return n.Fallback.PeerEvidence().ProcessEnded })
		checkLeaderSigns(t, "just after the exit", n, leaderSigns{mayHaveLease: true})
		time.Sleep(c.hb)
		checkLeaderSigns(t, "after its lease", n, leaderSigns{})
	})
}

func TestALeaderCountsOnlyWhileItIsHeard(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n, report := c.nodes[follower], c.nodes[leader].reports.build()
		c.cutAll()
		time.Sleep(2*c.hb + ms)
		checkLeaderSigns(t, "after a cut", n, leaderSigns{})
		n.reports.receive(n.core.Load(), c.nodes[leader].mux.Hello(), report)
		checkLeaderSigns(t, "when only a report gets through", n, leaderSigns{hasLease: true})
	})
}

// A node that has just been elected in fallback must not yield to itself.
func TestANewLeaderIsNotItsOwnRival(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		c.releaseOnRequest(leader)
		must(t, c.nodes[leader].Transfer(t.Context(), ""))
		await(t, "the next lease", c.hb, func() bool { return c.nodes[follower].Lease().Valid })
		if got := c.nodes[follower].Fallback.PeerEvidence(); got.Leader {
			t.Errorf("got %+v, want no other leader", got)
		}
	})
}

func TestKeepalivesEndTheSilenceButRenewNoReport(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, f := pairWithFirewall(t)
		time.Sleep(time.Second)
		leader, follower := c.nodes[c.holder()], c.nodes[1-c.holder()]
		f.set(true, transport.PurposeRaft, transport.PurposePeer)
		for range 20 {
			time.Sleep(100 * ms)
			leader.Fallback.SendAlive()
			time.Sleep(ms)
			if got := follower.Fallback.PeerEvidence(); got.Silence > ms || got.Path != "gossip" {
				t.Fatalf("got %+v, want the keepalive to be heard", got)
			}
		}
		if got := follower.Fallback.PeerEvidence(); got.HasLease {
			t.Errorf("got %+v, want the report of the lease to have expired", got)
		}
	})
}

// The node whose connects succeed may hear nothing but the replies to its own messages.
func TestConnectionsInOneDirectionEndTheSilenceOfBoth(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, _ int) {
		c.cutAll()
		blocked := c.peers[leader].Addr.Addr()
		time.Sleep(time.Second)
		c.lan.(*lan.Net).Partition(func(from, _ netip.Addr) bool { return from == blocked })
		time.Sleep(2 * time.Second)
		for range 30 {
			time.Sleep(100 * ms)
			for i, n := range c.nodes {
				if got := n.Fallback.PeerEvidence().Silence; got >= FallbackSilence {
					t.Fatalf("node %d counts a silence of %v, want less than %v", i, got, FallbackSilence)
				}
			}
		}
	})
}

// The new process has not reported yet, and has neither the lease nor the addresses.
func TestAReportDiesWithItsProcess(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, firewalls := newTestCluster(t, 2), make([]firewall, 2)
		c.between = func(i int, s transport.Streams) transport.Streams { return behindFirewall{s, &firewalls[i]} }
		c.form()
		time.Sleep(time.Second)
		leader := c.holder()
		n := c.nodes[1-leader]
		if got := n.Fallback.PeerEvidence(); !got.HasLease || !got.ProcessHasReported {
			t.Fatalf("got %+v, want the leader's report to count", got)
		}
		firewalls[leader].set(true) // the next process answers, but sends no report
		c.kill(leader)
		c.start(leader)
		time.Sleep(c.hb)
		if got := n.Fallback.PeerEvidence(); got.ProcessEnded || got.HasLease || got.ProcessHasReported {
			t.Errorf("got %+v, want a running process without a report", got)
		}
	})
}

// Of two nodes that both hold the address, the rank decides which one keeps it.
func TestBothNodesOfAPairAgreeOnTheirRanks(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, _, _ int) {
		check := func(when string, first int) {
			t.Helper()
			for i, n := range c.nodes {
				if got, want := n.Fallback.PeerEvidence().Outranks, i != first; got != want {
					t.Errorf("%s, node %d is outranked: got %t, want %t", when, i, got, want)
				}
			}
		}
		for i := range c.nodes {
			c.setPriority(i, 10+i)
			check("by priority", i)
		}
		c.cutAll()
		for i := range c.nodes {
			c.kill(i)
			<-c.start(i).Joined()
		}
		ids := []string{c.nodes[0].ID(), c.nodes[1].ID()}
		check("before any report", slices.Index(ids, slices.Min(ids)))
	})
}

func TestAPairKnowsOfItsLearner(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range 2 {
			c.start(i).Fallback.SetEnabled(true)
		}
		await(t, "two voters", 10*time.Second, c.members(2))
		learner := c.start(2)
		time.Sleep(3 * time.Second)
		for i, n := range c.nodes[:2] {
			if got := n.Fallback.PeerEvidence(); !got.Pair || !got.Learner {
				t.Errorf("node %d: got %+v, want a pair with a learner", i, got)
			}
		}
		if got := learner.Fallback.PeerEvidence(); got.Pair {
			t.Errorf("the learner: got %+v, want no pair", got)
		}
	})
}

// Two holders learn of each other from these reports, so each delay prolongs a split brain.
func TestThePeerLearnsOfAFallbackAtOnce(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n, peer := c.nodes[follower], c.nodes[leader]
		n.Fallback.SetEnabled(true)
		time.Sleep(ms)
		if !peer.sees(t, n).FallbackEnabled {
			t.Error("the peer does not know that fallback is enabled")
		}
		since := time.Now().Add(-time.Second)
		for _, want := range []FallbackStatus{
			{Since: since, Term: 7, Incumbent: true},
			{Since: since, Term: 7, Gateway: true},
		} {
			n.Fallback.SetStatus(want)
			time.Sleep(ms)
			got := peer.Fallback.PeerEvidence().Fallback
			if got == nil || *got != want {
				t.Errorf("got %+v, want %+v", got, want)
			}
		}
		n.Fallback.SetStatus(FallbackStatus{})
		time.Sleep(ms)
		if got := peer.Fallback.PeerEvidence().Fallback; got != nil {
			t.Errorf("after its end: got %+v, want none", got)
		}
	})
}

// After a split brain, the holder has to run its notify program again.
func TestThePeerLearnsOfAFallbackThatEndedDuringACut(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n, peer := c.nodes[follower], c.nodes[leader]
		n.Fallback.SetStatus(FallbackStatus{})
		n.Fallback.SetStatus(FallbackStatus{Since: time.Now(), Incumbent: true})
		n.Fallback.SetStatus(FallbackStatus{Since: time.Now(), Incumbent: true, Gateway: true})
		time.Sleep(time.Second)
		if got := peer.sees(t, n).FallbackEnded; !got.IsZero() {
			t.Errorf("a fallback that goes on has ended at %v", got)
		}
		c.cutAll()
		time.Sleep(time.Second)
		want := time.Now()
		n.Fallback.SetStatus(FallbackStatus{})
		c.lan.(*lan.Net).Partition(nil)
		time.Sleep(2 * time.Second)
		if got := peer.sees(t, n).FallbackEnded; got.Sub(want).Abs() > ms {
			t.Errorf("the fallback has ended at %v, want %v", got, want)
		}
	})
}

func TestOnlyATakeoverInFallbackCountsAsAChangeOfTheLeader(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		n := c.nodes[follower]
		want := n.LeaderChanges()
		takeover := LeaderChange{From: c.nodes[leader].ID(), To: n.ID(), Term: 7, Reason: election.ChangeFallback}
		c.kill(leader)
		time.Sleep(2 * time.Second)
		n.Fallback.SetStatus(FallbackStatus{})
		n.Fallback.SetStatus(FallbackStatus{Since: time.Now(), Incumbent: true})
		n.Fallback.SetStatus(FallbackStatus{})
		if got := n.LeaderChanges(); !slices.Equal(got, want) {
			t.Errorf("without a takeover: got %+v, want %+v", got, want)
		}
		takeover.At = time.Now()
		want = append(want, takeover)
		n.Fallback.SetStatus(FallbackStatus{Since: takeover.At, Term: 7})
		n.Fallback.SetStatus(FallbackStatus{Since: takeover.At, Term: 7, Gateway: true})
		if got := n.LeaderChanges(); !slices.Equal(got, want) {
			t.Errorf("after a takeover: got %+v, want %+v", got, want)
		}
	})
}
