package election

import "testing"

func TestWhenANodeMayHoldAlone(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(e *State)
		at   int
		want bool
	}{
		{"after a start, while it may have helped to a lease", func(*State) {}, 199, false},
		{"later", func(*State) {}, 200, true},
		{"a leader was heard: its lease may stand", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3) }, 605, false},
		{"a leader was heard: its lease is over", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3) }, 606, true},
		{"it was released", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "", "me") }, 511, true},
		{"a vote has just left", func(e *State) { e.recordVote(at(500)) }, 899, false},
		{"a vote has left, and nothing came of it", func(e *State) { e.recordVote(at(500)) }, 900, true},
		{"a yes has just left", func(e *State) { e.answerPoll(at(500), "a", false) }, 899, false},
	} {
		e := testRules()
		if c.do(e); e.enterFallback(at(c.at)) != c.want {
			t.Errorf("%s: at %d it is %t, want %t", c.name, c.at, !c.want, c.want)
		}
	}
}

// Who holds alone helps nobody: that is why a lease of another can not begin
// meanwhile, since of two voters it needs both.
func TestWhoHoldsAloneHelpsNobody(t *testing.T) {
	e := testRules()
	if !e.enterFallback(at(300)) {
		t.Fatal("it can not hold alone")
	}
	if e.recordVote(at(400)) || e.answerPoll(at(400), "a", false) || e.onLeaderContact(at(400), "a", 3, 3) {
		t.Error("a vote, a yes or an acknowledgement has left")
	}
	e.leaveFallback()
	if !e.recordVote(at(500)) {
		t.Error("it does not vote although it has let go")
	}
}

// The kernel of a killed process sends what it still has once the network is whole
// again, and that is no sign of life.
func TestLateWordsAreNoSignOfLife(t *testing.T) {
	for _, c := range []struct {
		name string
		at   []int // milliseconds after the stream's beginning
		want string
	}{
		{"each heartbeat", []int{20, 60, 100, 660}, "yyyy"},
		{"a burst after a silence", []int{20, 4000, 4001, 4003, 4150}, "ynnnn"},
		{"it goes on", []int{20, 4000, 4100, 4200, 4300}, "ynnyy"},
		{"another silence", []int{4000, 4250, 4851, 4900}, "nynn"},
		{"the first word", []int{4000}, "n"},
		{"votes that are asked for now and then", []int{4000, 4400, 4800}, "nyy"},
	} {
		l, got := liveness{last: at(0)}, ""
		for _, when := range c.at {
			if l.observe(at(when), at(0), 200*ms) {
				got += "y"
			} else {
				got += "n"
			}
		}
		if got != c.want {
			t.Errorf("%s: %s, want %s", c.name, got, c.want)
		}
	}
}

// A follower sends no requests. Its first heartbeats as the leader are acknowledged, and it relies on
// that, so they must end its silence.
func TestAnIdleStreamOfALivePeerIsNoSilence(t *testing.T) {
	for answered, want := range map[int]bool{3990: true, 3400: true, 3399: false} {
		l := liveness{last: at(0)}
		if got := l.observe(at(4000), at(answered), 200*ms); got != want {
			t.Errorf("answered at %d ms: a sign of life %t, want %t", answered, got, want)
		}
	}
}
