package cluster

import (
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/test/lib/racedetector"
)

// TestTakenIsAMove: who takes the address without a quorum counts that, once, and
// names who had it.
func TestTakenIsAMove(t *testing.T) {
	now := time.Now()
	l := leaders{leader: "a"}
	want := LeaderChange{From: "a", To: "b", At: now, Term: 7, Reason: election.ChangeFallback}
	for range 2 {
		l.move(LeaderChange{To: "b", At: now, Term: 7, Reason: election.ChangeFallback})
		if l.changes != 1 || l.last != want {
			t.Errorf("%d changes, last %+v; want 1, %+v", l.changes, l.last, want)
		}
	}
	// It is elected later.
	if _, news := l.observe(LeaderChange{To: "b", At: now.Add(time.Second), Term: 8}, nil); news || l.changes != 1 || l.last != want {
		t.Errorf("elected: %d changes, last %+v", l.changes, l.last)
	}
}

// TestReasonOfAChange: the new leader says why, before this node sees the change, after it,
// or about one from before this node started.
func TestReasonOfAChange(t *testing.T) {
	start := time.Now()
	a, b := "00000000000000000000000000000001", "00000000000000000000000000000002"
	said := &leadership{Term: 4, Reason: election.ChangeTransfer, From: a, AgoMS: 1000}
	want := LeaderChange{From: a, To: b, At: start, Term: 4, Reason: election.ChangeTransfer}
	early, late := leaders{leader: a}, leaders{leader: a}
	early.observe(LeaderChange{To: b, At: start, Term: 4}, said)
	late.observe(LeaderChange{To: b, At: start, Term: 4}, nil)
	late.explain(a, &leadership{Term: 3, Reason: election.ChangeStart}, start)
	late.explain(b, said, start.Add(time.Second))
	if early.last != want || late.last != want {
		t.Errorf("got %+v and %+v, want %+v", early.last, late.last, want)
	}
	before := leaders{}
	before.observe(LeaderChange{To: b, At: start, Term: 4}, nil)
	before.explain(b, said, start)
	if want.At = start.Add(-time.Second); before.last != want || before.changes != 0 {
		t.Errorf("from before the start: %+v, %d changes; want %+v, none", before.last, before.changes, want)
	}
}

func TestAWitnessPassesOnWhyItWasElected(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.peers[0].Witness, c.peers[2].Priority, c.preempt = true, 10, 300*ms
		for i := range 3 {
			c.start(i)
		}
		await(t, "three voters", 10*time.Second, c.members(3))
		await(t, "the better node to hold", 10*time.Second, func() bool { return c.nodes[2].Lease().Valid })
		c.kill(1) // the witness gets the longer log, and so wins the election
		if _, err := c.nodes[2].Propose(t.Context(), permit(1)); err != nil {
			t.Fatal(err)
		}
		c.kill(2)
		c.start(1)
		await(t, "the reason", 10*time.Second, func() bool {
			return strings.HasPrefix(c.nodes[0].Status().LastChange.Reason, "transfer: witness; previous holder: ")
		})
	})
}

func TestOnlyATransferWithoutACauseCountsAsRequested(t *testing.T) {
	for _, c := range []struct {
		change LeaderChange
		want   bool
	}{
		{LeaderChange{Term: 4, Reason: "transfer"}, true},
		{LeaderChange{Term: 3, Reason: "transfer"}, false},
		{LeaderChange{Term: 4, Reason: "transfer: drained"}, false},
		{LeaderChange{Term: 4, Reason: "silent"}, false},
	} {
		if got := c.change.IsTransfer(4); got != c.want {
			t.Errorf("%+v: got %t, want %t", c.change, got, c.want)
		}
	}
}
