package election

import (
	"testing"
	"time"
)

func TestGrantedPreVoteKeepsFromStanding(t *testing.T) {
	start := time.Now()
	s, now := newState(start, 200*time.Millisecond, 0), start.Add(time.Second)
	if !s.preVotes.grant(now, "b") {
		t.Fatal("no pre-vote from a node that is no candidate")
	}
	if s.endPoll(now, true) {
		t.Error("it is a candidate against the node that has its pre-vote")
	}
	if now = now.Add(PromiseTime); !s.endPoll(now, true) {
		t.Error("it is no candidate although nothing came of the pre-vote")
	}
	if s.preVotes.grant(now, "b") {
		t.Error("it grants a pre-vote against itself")
	}
	if !s.preVotes.grant(now.Add(PromiseTime), "b") {
		t.Error("it grants none although nothing came of its candidacy")
	}
}

func TestCrossingPreVotesLeaveOneCandidate(t *testing.T) {
	var a, b preVotes
	now := time.Now()
	a.grant(now, "b")
	b.grant(now, "a")
	if better, worse := a.tryCandidacy(now, true), b.tryCandidacy(now, false); !better || worse {
		t.Errorf("the better one is a candidate: %v, the worse one: %v", better, worse)
	}
}
