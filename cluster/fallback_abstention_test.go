package cluster

import (
	"syscall"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport/lan"
)

// mayFallBack reports whether the node would take the address on a good network.
func mayFallBack(n *testNode) bool {
	e := Evidence{
		Eligible: true, Carrier: true, Free: true, RunningFor: time.Minute, PeerEvidence: n.Fallback.PeerEvidence(),
		Answers: true, SteadyFor: time.Minute,
	}
	return DecideFallback(e, n.HeartbeatTimeout()).Act == ActAcquire
}

func TestPairFallsBackBesideAFailedDisk(t *testing.T) {
	withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		sick := c.nodes[1-holder]
		disks[1-holder].fail(syscall.EROFS)
		time.Sleep(6 * time.Second)
		if !c.nodes[holder].Lease().Valid || mayFallBack(c.nodes[holder]) || mayFallBack(sick) {
			t.Fatal("the lease does not go on as before")
		}
		c.kill(holder)
		await(t, "the node with the failed disk to fall back", time.Second, func() bool { return sick.Fallback.SetActive(true) })
		healthy := c.start(holder)
		time.Sleep(3 * time.Second)
		if mayFallBack(healthy) {
			t.Fatal("a node falls back beside one that holds")
		}
		sick.Fallback.SetActive(false)
		await(t, "the healthy node to fall back", time.Second, func() bool { return mayFallBack(healthy) && healthy.Fallback.SetActive(true) })
		if sick.Fallback.SetActive(true) {
			t.Fatal("the promise is broken")
		}
		disks[1-holder].heal()
		if got := c.holder(); got != holder {
			t.Errorf("node %d is elected, want %d, which holds the address", got, holder)
		}
	})
}

func TestUnfitLeaderMakesWayForFallback(t *testing.T) {
	for name, stalled := range map[string][]int{"its own disk": {0}, "the other disk": {1}, "both": {0, 1}} {
		t.Run(name, func(t *testing.T) {
			withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
				leader, other := c.nodes[holder], c.nodes[1-holder]
				other.Fallback.SetEnabled(true)
				for _, i := range stalled {
					disks[(holder+i)%2].stall()
				}
				leader.Propose(t.Context(), permit(1))
				time.Sleep(4 * time.Second)
				if !leader.Lease().Valid {
					t.Fatal("a leader that can serve has given up its lease")
				}
				leader.Self.SetEligible(false, "no carrier")
				await(t, "the other node to fall back", 2*time.Second, func() bool { return mayFallBack(other) && other.Fallback.SetActive(true) })
				if l := leader.Lease(); l.Valid || l.Transferring {
					t.Errorf("the old leader has %+v, want no lease", l)
				}
			})
		})
	}
}

func TestFallbackYieldsOnlyIfBothCanVote(t *testing.T) {
	for _, stalled := range []int{0, 1} {
		withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
			holder := c.nodes[1-leader]
			c.kill(leader)
			await(t, "fallback", time.Second, func() bool { return holder.Fallback.SetActive(true) })
			<-c.start(leader).Joined()
			disks[(leader+stalled)%2].stall()
			time.Sleep(c.hb)
			holder.core.Load().elector.AnswerPoll(election.Poll{LastTerm: 99, LastIndex: 99}, nil)
			if holder.Fallback.PeerEvidence().NeedsVote {
				t.Errorf("the holder yields although disk %d has just stalled", stalled)
			}
		})
	}
}

func TestFallbackYieldsToANewerLog(t *testing.T) {
	for _, tt := range []struct {
		name  string
		stuck bool // of the node with the newer log
		want  bool
	}{
		{name: "both disks work", want: true},
		{name: "a stuck disk", stuck: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
				holder, other := c.nodes[1-leader], c.nodes[leader]
				c.cutAll()
				other.Propose(t.Context(), permit(1))
				await(t, "fallback", time.Second, func() bool { return holder.Fallback.SetActive(true) })
				if tt.stuck {
					disks[leader].stall()
					time.Sleep(6 * time.Second)
				}
				c.lan.(*lan.Net).Partition(nil)
				time.Sleep(time.Second)
				go holder.core.Load().elector.AnswerPoll(election.Poll{LastTerm: 99, LastIndex: 99}, nil)
				time.Sleep(c.hb)
				if got := holder.Fallback.PeerEvidence().NeedsVote; got != tt.want {
					t.Errorf("the holder yields: got %t, want %t", got, tt.want)
				}
			})
		})
	}
}

// If both nodes abstain, or neither does, nobody serves. Node 0 has the better priority.
func TestWhichNodeServesBesideAStuckDisk(t *testing.T) {
	unchanged := func(*testNode) {}
	for _, tt := range []struct {
		name    string
		stuck   []int
		drained bool            // node 1 is
		change  func(*testNode) // of node 1
		want    int
	}{
		{"the better node's disk", []int{0}, false, unchanged, 1},
		{"the other node's disk", []int{1}, false, unchanged, 0},
		{"both disks", []int{0, 1}, false, unchanged, 0},
		{"the healthy node has no carrier", []int{0}, false, func(n *testNode) { n.Self.SetEligible(false, "no carrier") }, 0},
		{"it has no settings yet", []int{0}, false, func(n *testNode) { n.Self.SetFitness(Unable(NoSettings)) }, 1},
		{"it is drained", []int{0}, true, unchanged, 0},
		{"it is drained, but holds", []int{0}, true, func(n *testNode) { n.Self.SetHolderStatus(HolderStatus{Holding: true}) }, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, _ int) {
				c.setPriority(0, 10)
				if tt.drained {
					must(t, c.nodes[1].Drain(t.Context(), "ann", "lb1"))
				}
				time.Sleep(time.Second)
				c.cutAll()
				tt.change(c.nodes[1])
				for _, i := range tt.stuck {
					disks[i].stall()
				}
				time.Sleep(6 * time.Second)
				c.lan.(*lan.Net).Partition(nil)
				time.Sleep(3 * time.Second)
				for i, n := range c.nodes {
					if got, want := mayFallBack(n), i == tt.want; got != want {
						t.Errorf("node %d may fall back: got %t, want %t", i, got, want)
					}
				}
			})
		})
	}
}

// Beside a stuck disk, a term that has ended cannot be followed by another.
func TestALeaderKeepsATermThatObstructsNoFallback(t *testing.T) {
	withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		leader, other := c.nodes[holder], c.nodes[1-holder]
		leader.Fallback.SetEnabled(true)
		disks[1-holder].stall()
		time.Sleep(6 * time.Second)
		keeps := func(when string) {
			t.Helper()
			time.Sleep(2 * time.Second)
			if got := leader.Lease(); !got.Valid {
				t.Fatalf("%s: got %+v, want a valid lease", when, got)
			}
		}
		keeps("the leader could serve")
		leader.Self.SetEligible(false, "no carrier")
		keeps("the other node has fallback disabled")
		other.Self.SetEligible(false, "no carrier")
		other.Fallback.SetEnabled(true)
		keeps("the other node cannot serve either")
	})
}

func TestALeaderThatCannotCatchUpMakesWayForFallback(t *testing.T) {
	for _, tt := range []struct {
		name             string
		enabled, holding bool
		wantLease        bool
	}{
		{name: "it holds nothing", enabled: true},
		{name: "it holds the addresses", enabled: true, holding: true, wantLease: true},
		{name: "fallback is disabled", wantLease: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withUncommittedTerm(t, func(t *testing.T, _ *testCluster, leader *testNode, _ func()) {
				leader.Fallback.SetEnabled(tt.enabled)
				leader.Self.SetHolderStatus(HolderStatus{Holding: tt.holding})
				time.Sleep(4 * time.Second)
				if got := leader.Lease().Valid; got != tt.wantLease {
					t.Errorf("it has a lease: got %t, want %t", got, tt.wantLease)
				}
			})
		})
	}
}
