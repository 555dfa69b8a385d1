package commands

import (
	"strings"
	"testing"
	"time"

	"pen/cluster"
	"pen/internal/admin/facts"
)

// A hand-back changes the leader twice, and moves nothing.
func TestReportsHaveTheMoveAndNotTheChangeOfLeader(t *testing.T) {
	s := three()
	s.LastChange.Reason = "transfer: back to the last holder"
	at := s.Now.Add(-time.Hour)
	s.moves = []cluster.Move{{From: s.Self.String(), To: s.Leader, At: at, Term: 5, Reason: "silent", Cause: "the node went silent"}}

	line := "\nmoves 2, the last from pen2 to pen1 1h0m0s ago in term 5: silent (the node went silent)\n"
	if got := tableOf(t, s); !strings.Contains(got, line) {
		t.Errorf("got\n%s\nwant the line %q", got, line)
	}
	want := facts.Event{
		Time:  at,
		Kind:  facts.EventMove,
		To:    "pen1",
		Why:   "silent",
		Cause: "the node went silent",
		Text:  "from pen2 to pen1: silent (the node went silent)",
	}
	if got := s.moveEvents(); len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	figures(t, "after a hand-back", measured(t, s, &SelfStatus{}), map[string]float64{
		"pen_cluster_last_move_info[from:pen2 reason:silent to:pen1]":  1,
		"pen_cluster_last_move_cause_info[cause:the node went silent]": 1,
	})
}

// changingLeaders is a node that has seen one change of leader, and maybe a holder.
type changingLeaders struct {
	change   cluster.LeaderChange
	everHeld bool
}

func (n changingLeaders) LeaderChanges() []cluster.LeaderChange {
	return []cluster.LeaderChange{n.change}
}

func (n changingLeaders) Moves() ([]cluster.Move, bool) { return nil, n.everHeld }

func TestWithoutAHolderAChangeOfLeaderIsAMoveWithoutACause(t *testing.T) {
	s := three()
	at := s.Now.Add(-time.Hour)
	node := changingLeaders{change: cluster.LeaderChange{From: s.Self.String(), To: s.Leader, At: at, Term: 5, Reason: "silent"}}
	s.moves = reportedMoves(node, false)

	line := "\nmoves 2, the last from pen2 to pen1 1h0m0s ago in term 5: silent\n"
	if got := tableOf(t, s); !strings.Contains(got, line) {
		t.Errorf("got\n%s\nwant the line %q", got, line)
	}
	want := facts.Event{Time: at, Kind: facts.EventMove, To: "pen1", Why: "silent", Text: "from pen2 to pen1: silent"}
	if got := s.moveEvents(); len(got) != 1 || got[0] != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	figures(t, "without a holder", measured(t, s, &SelfStatus{}), map[string]float64{
		"pen_cluster_last_move_info[from:pen2 reason:silent to:pen1]": 1,
	})

	if got := reportedMoves(node, true); got != nil {
		t.Errorf("with a vip that nobody has held: got %+v, want no move", got)
	}
	node.everHeld = true
	if got := reportedMoves(node, false); got != nil {
		t.Errorf("on a witness that knows a holder: got %+v, want no move", got)
	}
}

func TestOnlyAMajoritySaysThatNobodyIsServed(t *testing.T) {
	for _, c := range []struct {
		alive   int
		anycast bool
		want    string
	}{
		{2, false, "not served: no node holds the address"},
		{1, false, "not served here: this node has no majority, and cannot tell whether another holds the address"},
		{2, true, "not served: no node announces the anycast address"},
		{1, true, "not served here: this node has no majority, and cannot tell whether another announces the anycast address"},
	} {
		s := three()
		s.Holder = ""
		s.LiveVoters = c.alive
		s.anycast = c.anycast
		got := s.problems(!c.anycast)[0]
		if got.Text != c.want || got.Kind != facts.NoHolder || !got.Severe {
			t.Errorf("%d alive: got %+v, want a severe %s with %q", c.alive, got, facts.NoHolder, c.want)
		}
	}
}
