package commands

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/cluster"
	"pen/vip"
)

// three is the status of three nodes, of which the first holds the address and
// the second is asked.
func three() *clusterStatus {
	now := time.Date(2026, 11, 23, 14, 0, 0, 0, time.UTC)
	s := &clusterStatus{Now: now, Clients: 1234, Services: 1, KnowsSettings: true, Address: &vipStatus{Carrier: true}}
	s.Level = cluster.LevelStatus{Now: 2, Known: 2}
	s.Cluster, s.Term, s.Quorum, s.Voters, s.LiveVoters = "shop", 7, true, 3, 3
	for i := range 3 {
		m := cluster.MemberStatus{
			ID: cluster.ID{byte(i + 1)}, Name: "pen" + string(rune('1'+i)), Role: "voter", Alive: true, Eligible: true,
			Fitness: cluster.Fitness{Capacity: cluster.Capacity{All: true}},
			Addr:    netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(11 + i)}), 7950),
			Applied: 99, Version: "1.0", Digest: 5, Heartbeat: 200 * time.Millisecond, Heard: now.Add(-80 * time.Millisecond),
		}
		s.Members = append(s.Members, m)
	}
	holder := &s.Members[0]
	holder.Leader, holder.Holding, holder.HoldingSince = true, true, now.Add(-time.Minute)
	holder.Unreplicated, holder.UnreplicatedAge = 12, 8*time.Millisecond
	s.Members[1].Self = true
	s.Self, s.Leader = s.Members[1].ID, holder.ID.String()
	s.LeaderChanges = 2
	s.LastChange = cluster.LeaderChange{From: s.Members[2].ID.String(), To: s.Leader, At: now.Add(-time.Minute), Term: 7, Reason: "released"}
	s.moves = []cluster.Move{{From: s.LastChange.From, To: s.Leader, At: s.LastChange.At, Term: 7, Reason: "released"}}
	return s
}

func tableOf(t *testing.T, s *clusterStatus) string {
	t.Helper()
	var b strings.Builder
	if err := s.writeText(&b); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func TestClusterTable(t *testing.T) {
	want := `cluster shop, seen from pen2: quorum, 3 of 3 alive
holder pen1 since 1m0s ago, term 7, heard 80ms ago
moves 2, the last from pen3 to pen1 1m0s ago in term 7: released
clients 1234, not replicated 12, the oldest for 8ms (pen1's figures)
state level 2

NODE   ROLE   STATE           ADDRESS         PRIO  APPLIED  LAG  ELIGIBLE  VERSION  FILE
pen1   voter  HOLDER(quorum)  10.0.0.11:7950  0     99       0    yes       1.0      same
pen2*  voter  standby         10.0.0.12:7950  0     99       0    yes       1.0      same
pen3   voter  standby         10.0.0.13:7950  0     99       0    yes       1.0      same
`
	if diff := cmp.Diff(want, tableOf(t, three())); diff != "" {
		t.Error(diff)
	}
}

func TestClusterTableOfTrouble(t *testing.T) {
	s := three()
	s.Quorum, s.LiveVoters, s.Leader = false, 1, ""
	for _, i := range []int{0, 2} {
		m := &s.Members[i]
		m.Alive, m.Eligible, m.Why, m.Heard = false, false, "not heard of", s.Now.Add(-9*time.Second)
	}
	s.Members[2].Digest, s.Members[2].Heartbeat = 6, time.Second
	s.Members[2].Heard = time.Time{}
	s.Address.Conflicts = []vip.Conflict{{Addr: netip.MustParseAddr("10.0.0.10"), Link: "eth0", MAC: "02:00:00:00:00:01", Last: s.Now.Add(-time.Second), Count: 3}}
	s.Refused = []cluster.Refusal{
		{Peer: netip.MustParseAddr("10.0.0.99"), Reason: cluster.WrongKey, Detail: "theirs is another", Last: s.Now.Add(-2 * time.Second), Count: 4},
		{Peer: netip.MustParseAddr("10.0.0.98"), Reason: cluster.Closed, Last: s.Now, Count: 1},
	}
	want := `cluster shop, seen from pen2: no quorum, 1 of 3 alive: nothing can be changed, and the address is not held here
holder unknown; it was pen1, last heard 9s ago
moves 2, the last from pen3 to pen1 1m0s ago in term 7: released
clients 1234
state level 2

NODE   ROLE   STATE          ADDRESS         PRIO  APPLIED  LAG  ELIGIBLE          VERSION  FILE
pen1   voter  silent for 9s  10.0.0.11:7950  0     99       0    no: not heard of  1.0      same
pen2*  voter  standby        10.0.0.12:7950  0     99       0    yes               1.0      same
pen3   voter  silent         10.0.0.13:7950  0     99       0    no: not heard of  1.0      DIFFERS

address: 10.0.0.10 was claimed by 02:00:00:00:00:01 on eth0, 3 times, last 1s ago
pen3 has another timing: 1s instead of 200ms; the smallest counts
refused 10.0.0.99, 4 times: wrong key: theirs is another (last 2s ago)
`
	if diff := cmp.Diff(want, tableOf(t, s)); diff != "" {
		t.Error(diff)
	}
}

// TestClusterTableForgetsWhatIsMended: what a refusal says is to be done to who was
// there must not be read as about the member that is there now.
func TestClusterTableForgetsWhatIsMended(t *testing.T) {
	s := three()
	late, was := "refused 10.0.0.13: other cluster", s.Members[2]
	for _, c := range []struct {
		name  string
		ago   time.Duration
		alive bool
		role  string
		shown bool
	}{
		{"a member again", 11 * time.Second, true, "voter", false},
		{"lately", 9 * time.Second, true, "voter", true},
		{"not heard of", time.Hour, false, "voter", true},
		{"no member", time.Hour, true, "absent", true},
	} {
		s.Refused = []cluster.Refusal{{Peer: was.Addr.Addr(), Reason: cluster.OtherCluster, Last: s.Now.Add(-c.ago), Count: 1}}
		s.Members[2] = was
		s.Members[2].Alive, s.Members[2].Role = c.alive, c.role
		if got := tableOf(t, s); strings.Contains(got, late) != c.shown {
			t.Errorf("%s: want %q there: %t\n%s", c.name, late, c.shown, got)
		}
	}
}

// TestClusterTableOfNoMember: who was removed, or left behind, claims to know nothing
// of a quorum or a holder.
func TestClusterTableOfNoMember(t *testing.T) {
	s := three()
	s.NotMemberReason, s.Quorum, s.Leader, s.LeaderChanges = "removed by ann; it takes part again when it is started again", false, "", 0
	s.moves = nil
	s.Members[0].Leader, s.Members[0].Holding = false, false
	self := &s.Members[1]
	self.Role, self.Eligible, self.Why = "absent", false, s.NotMemberReason
	s.Members = s.Members[:2]
	want := `cluster shop, seen from pen2: NOT PART OF THE CLUSTER: removed by ann; it takes part again when it is started again
holder unknown here; a node that is a member knows it
moves 0 since this node started
clients 1234
state level 2

NODE   ROLE    STATE               ADDRESS         PRIO  APPLIED  LAG  ELIGIBLE                                                          VERSION  FILE
pen1   voter   unknown here        10.0.0.11:7950  0     99       0    yes                                                               1.0      same
pen2*  absent  not in the cluster  10.0.0.12:7950  0     99       0    no: removed by ann; it takes part again when it is started again  1.0      same
`
	if diff := cmp.Diff(want, tableOf(t, s)); diff != "" {
		t.Error(diff)
	}
}

func TestAMoveFromANodeThatIsGone(t *testing.T) {
	s := three()
	s.moves[0].From = "7d51873b28fb709be8797f5719845115"
	if got := tableOf(t, s); !strings.Contains(got, "the last from a node that is gone (7d51873b) to pen1 ") {
		t.Error(got)
	}
}

// A node that was started again has seen no move, and knows the last one from the leader.
func TestTheLastMoveWasBeforeTheStart(t *testing.T) {
	s := three()
	s.LeaderChanges = 0
	want := "\nmoves 0 since this node started, the last from pen3 to pen1 1m0s ago in term 7: released\n"
	if got := tableOf(t, s); !strings.Contains(got, want) {
		t.Errorf("no %q in\n%s", want, got)
	}
}

func TestNodesOfOneNameAreCalledByTheirAddress(t *testing.T) {
	s := three()
	for i := range s.Members {
		s.Members[i].Name = "localhost"
	}
	if got := tableOf(t, s); !strings.Contains(got, "seen from 10.0.0.12:") || strings.Contains(got, "localhost") {
		t.Error(got)
	}
}

func TestAWitnessThatStaysBehindIsAProblem(t *testing.T) {
	s := three()
	s.Holder = "pen1"
	witness := &s.Members[2]
	witness.Role, witness.Eligible, witness.BehindFor = cluster.RoleWitness, false, maxLogLag
	if got := s.problems(true); len(got) != 0 {
		t.Errorf("got %v, want no problem yet", got)
	}
	witness.BehindFor += time.Second
	if got := s.problems(true); len(got) != 1 || !strings.Contains(got[0].Text, "pen3 has been behind") {
		t.Errorf("got %v, want that pen3 is behind", got)
	}
}
