package cluster

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"pen/state"
	"pen/test/lib/racedetector"
)

// withSickDisks runs a test in virtual time, on a settled cluster whose disks it can make ill.
func withSickDisks(t *testing.T, nodes int, test func(t *testing.T, c *testCluster, disks []sickDisk, holder int)) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, disks := newTestCluster(t, nodes), make([]sickDisk, nodes)
		c.opened = func(i int, n *Node) { n.store.Health.Inject = disks[i].under }
		defer func() {
			for i := range disks {
				disks[i].heal()
			}
		}()
		c.form()
		time.Sleep(time.Second)
		test(t, c, disks, c.holder())
	})
}

// The holder writes first, so it notices the stall while the others still report good disks.
func TestSharedStallKeepsTheLease(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		n := c.nodes[holder]
		c.propose(holder, 1)
		term := n.Lease().Term
		keeps := func(d time.Duration, quorum bool) {
			t.Helper()
			for end := time.Now().Add(d); time.Now().Before(end); time.Sleep(10 * ms) {
				if l := n.Lease(); !l.Valid || l.Term != term {
					t.Fatalf("lease %+v, want a valid one of term %d", l, term)
				}
			}
			if s := n.Status(); s.Quorum != quorum || !s.HearsMajority() {
				t.Errorf("quorum %t with %d alive, want %t with 3", s.Quorum, s.LiveVoters, quorum)
			}
		}
		for i := range disks {
			disks[i].stall()
		}
		n.Propose(t.Context(), permit(2))
		keeps(15*time.Second, false)
		if n.SetHeartbeatTimeout(time.Second) == nil {
			t.Error("a timeout that cannot be stored is accepted")
		}
		for i := range disks {
			disks[i].heal()
		}
		keeps(3*time.Second, true)
	})
}

func TestResigningHolderDrains(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		old := c.nodes[holder]
		var prepared atomic.Int32
		old.Transfers.before = func(context.Context, ID) error { prepared.Add(1); return nil }
		disks[holder].stall()
		old.Propose(t.Context(), permit(1))
		time.Sleep(30 * time.Second)
		next := c.nodes[c.holder()]
		if leader, _ := old.Leader(); next == old || leader != next.ID() || prepared.Load() != 1 {
			t.Errorf("it follows %q after %d preparations, want its successor after one", leader, prepared.Load())
		}
		if refused := old.Status().Refused; len(refused) > 0 {
			t.Errorf("it refuses streams: %+v", refused)
		}
	})
}

func TestStuckLeaderWithoutAddressesResigns(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
		for _, n := range c.nodes {
			n.Self.SetFitness(Unable(Anycasts))
		}
		disks[leader].stall()
		time.Sleep(10 * time.Second)
		c.propose((leader+1)%3, 1)
	})
}

// After a common start no node knows the settings before the first commit, so none is a successor.
func TestLeaderStuckBeforeItsFirstCommitResigns(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, _ []sickDisk, _ int) {
		for i := range c.nodes {
			c.kill(i)
		}
		var first atomic.Pointer[Node]
		c.opened = func(_ int, n *Node) {
			n.store.Health.Inject = func(_, path string, do func() error) error {
				if strings.HasSuffix(path, ".wal") && (first.CompareAndSwap(nil, n) || first.Load() == n) {
					return syscall.EIO
				}
				return do()
			}
		}
		for i := range c.nodes {
			c.start(i).Self.SetFitness(Unable(NoSettings))
		}
		time.Sleep(10 * time.Second)
		if l := c.nodes[c.holder()].Lease(); first.Load() == nil || !l.CaughtUp {
			t.Errorf("lease %+v, want one that has caught up beside a failed disk", l)
		}
		first.Store(&Node{}) // raft never answers a barrier that is still queued when it stops
		time.Sleep(5 * time.Second)
	})
}

func TestVoteIsNeededBesideAFailedDisk(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		n, healthy := c.nodes[holder], c.nodes[(holder+1)%3].Status().Self
		n.Self.SetHolderStatus(HolderStatus{Holding: true})
		if n.Status().NeedsVote(healthy) {
			t.Error("a vote is needed although all disks work")
		}
		disks[(holder+2)%3].fail(syscall.EROFS)
		must(t, n.AwaitReports(t.Context()))
		if s := n.Status(); !s.Quorum || !s.NeedsVote(healthy) || restartObstacle(s, healthy) == "" {
			t.Errorf("quorum %t, vote needed %t, obstacle %q; want all three", s.Quorum, s.NeedsVote(healthy), restartObstacle(s, healthy))
		}
	})
}

func TestAStuckLeaderDefersToNoNodeThatCannotBeElected(t *testing.T) {
	for nodes, name := range map[int]string{2: "a pair", 3: "the third node is off"} {
		t.Run(name, func(t *testing.T) {
			withSickDisks(t, nodes, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
				if nodes == 3 {
					c.kill((holder + 1) % nodes)
				}
				leader := c.nodes[holder]
				disks[holder].stall()
				leader.Propose(t.Context(), permit(1))
				time.Sleep(3 * time.Second)
				if l, claim := leader.Lease(), leader.Transfers.Claim(); !l.Valid || claim.Outdone {
					t.Errorf("lease %+v and claim %+v, want it to take the addresses", l, claim)
				}
			})
		})
	}
}

func TestWhoseVoteCounts(t *testing.T) {
	for _, tt := range []struct {
		name                string
		member              MemberStatus
		wantVote, wantNamed bool // wantNamed: as a voter that cannot vote
	}{
		{"a voter", MemberStatus{Role: RoleVoter, Alive: true}, true, false},
		{"a witness", MemberStatus{Role: RoleWitness, Alive: true}, true, false},
		{"a learner", MemberStatus{Role: RoleLearner, Alive: true}, false, false},
		{"a dead voter", MemberStatus{Role: RoleVoter}, false, false},
		{"a voter with a stuck disk", MemberStatus{Role: RoleVoter, Alive: true, DiskStuck: true}, false, true},
	} {
		if got := tt.member.CanVote(); got != tt.wantVote {
			t.Errorf("%s can vote: got %t, want %t", tt.name, got, tt.wantVote)
		}
		s := NodeStatus{Members: []MemberStatus{tt.member}}
		if got := len(s.UnableVoters()) > 0; got != tt.wantNamed {
			t.Errorf("%s is named as unable: got %t, want %t", tt.name, got, tt.wantNamed)
		}
	}
	if removed := (NodeStatus{Voters: 3, LiveVoters: 3, NotMemberReason: "removed"}); removed.HearsMajority() {
		t.Error("a removed node counts the majority of its former cluster")
	}
}

// A holder that has resigned cannot take the addresses back while its disk is stuck. The others' faults
// begin so late that their reports do not show them yet.
func TestAStuckHolderStaysUnlessItsSuccessorCanBeElected(t *testing.T) {
	for _, tt := range []struct {
		name  string
		nodes int
		harm  func(c *testCluster, disks []sickDisk, successor, third int)
	}{
		{"the third disk stalls", 3, func(_ *testCluster, disks []sickDisk, _, third int) { disks[third].stall() }},
		{"the third node denies the sync", 3, func(c *testCluster, _ []sickDisk, _, third int) {
			c.nodes[third].core.Load().peers.checkSync = func(context.Context) bool { return false }
		}},
		{"the successor's disk stalls", 5, func(_ *testCluster, disks []sickDisk, successor, _ int) { disks[successor].stall() }},
	} {
		t.Run(tt.name, func(t *testing.T) {
			withSickDisks(t, tt.nodes, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
				n, successor := c.nodes[holder], (holder+1)%tt.nodes
				for i, other := range c.nodes {
					other.Self.SetEligible(slices.Contains([]int{holder, successor}, i), "")
				}
				disks[holder].stall()
				go n.Propose(t.Context(), permit(1))
				time.Sleep(1900 * ms)
				tt.harm(c, disks, successor, (holder+2)%tt.nodes)
				time.Sleep(4 * time.Second)
				if got := n.Lease(); !got.Valid {
					t.Errorf("got %+v, want a valid lease", got)
				}
			})
		})
	}
}

func TestAStuckHolderStaysWhileTheOthersAreCutFromEachOther(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		n := c.nodes[holder]
		c.cutBetween(c.nodes[(holder+1)%3], c.nodes[(holder+2)%3])
		time.Sleep(2 * reportLifetime)
		disks[holder].stall()
		n.Propose(t.Context(), permit(1))
		time.Sleep(2 * time.Second)
		if l, claim := n.Lease(), n.Transfers.Claim(); !l.Valid || claim.Outdone {
			t.Errorf("got the lease %+v and the claim %+v, want it to hold the addresses", l, claim)
		}
	})
}

func TestAStuckHolderHandsOverAtOnceAndWithItsClients(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		old := c.nodes[holder]
		old.Self.SetHolderStatus(HolderStatus{Holding: true})
		old.unreplicated.own = func() state.Command { return visitOf(1) }
		disks[holder].stall()
		go old.Propose(t.Context(), permit(1))
		await(t, "the end of the lease", 3*time.Second, func() bool { return !old.Lease().Valid })
		time.Sleep(c.hb/2 + 10*ms) // the lease would have expired by then
		next := slices.IndexFunc(c.nodes, func(n *testNode) bool { return n.Lease().Valid })
		if next < 0 {
			t.Fatal("no node has a lease")
		}
		if got, want := c.nodes[next].ConsumeUnreplicated(), visitOf(1); !reflect.DeepEqual(got, want) {
			t.Errorf("the successor has the clients %v, want %v", got, want)
		}
		if got := old.Lease(); got.Transferring {
			t.Errorf("the old holder has %+v, want its transfer to be over", got)
		}
		third := c.nodes[3-holder-next]
		err := old.Transfer(t.Context(), third.ID())
		if leader, _ := third.Leader(); err == nil && leader != third.ID() {
			t.Error("the old holder reports a transfer that has moved nothing")
		}
	})
}
