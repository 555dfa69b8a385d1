package election

import (
	"testing"
	"time"

	"pen/cluster/internal/ident"
)

// The tables count in milliseconds after the start, with a heartbeat timeout of
// 200 and so a lease of 100.

var t0 = time.Unix(1_000_000, 0)

func at(n int) time.Time { return t0.Add(time.Duration(n) * ms) }

func since(t time.Time) int { return int(t.Sub(t0) / ms) }

func testRules() *State { return newState(t0, 200*ms, 200*ms) }

func TestWhenAVoteMayLeave(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(e *State)
		want int
	}{
		{"after a start, silence for one timeout", func(*State) {}, 200},
		{"a leader was heard", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3) }, 700},
		{"a leader of a newer term was heard", func(e *State) { e.onLeaderContact(at(500), "a", 4, 3) }, 700},
		{"a leader of an old term counts for nothing", func(e *State) { e.onLeaderContact(at(500), "a", 2, 3) }, 200},
		{"it was released", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "", "me") }, 200},
		{"an earlier term was released", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 2, "", "me") }, 700},
		{"a release does not end the silence after a start", func(e *State) { e.onLeaderContact(at(20), "a", 3, 3); e.onRelease(at(30), 3, "", "me") }, 200},
		{"its process is gone: the lease and the margin for clocks", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onLeaderDeath("a") }, 606},
		{"another process is gone", func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onLeaderDeath("b") }, 700},
		{"it was gone and is back", func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.onLeaderDeath("a")
			e.onLeaderContact(at(550), "a", 4, 3)
		}, 750},
		{"the own lease", func(e *State) {
			e.recordAck("a", 3, at(500))
			e.renewLease(at(501), "me", 3, []string{"me", "a", "b"})
		}, 600},
		{"the own lease, released", func(e *State) {
			e.recordAck("a", 3, at(500))
			e.renewLease(at(501), "me", 3, []string{"me", "a", "b"})
			e.onRelease(at(510), 3, "", "me")
		}, 200},
	} {
		e := testRules()
		if c.do(e); since(e.voteAllowedAt()) != c.want {
			t.Errorf("%s: a vote may leave at %d, want %d", c.name, since(e.voteAllowedAt()), c.want)
		}
	}
}

func TestWhenToAsk(t *testing.T) {
	for _, c := range []struct {
		name   string
		before int
		do     func(e *State)
		want   int
	}{
		{"silence", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3) }, 700},
		{"silence, second in rank", 1, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3) }, 715},
		{"released", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "", "me") }, 510},
		{"released, second in rank", 1, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "", "me") }, 525},
		{"released, and heard once more", 0, func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.onRelease(at(510), 3, "", "me")
			e.onLeaderContact(at(512), "a", 3, 3)
		}, 510},
		{"released to another, and heard once more", 0, func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.onRelease(at(510), 3, "b", "me")
			e.onLeaderContact(at(512), "a", 3, 3)
		}, 712},
		{"yes was said to one whom raft refused then", 0, func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.answerPoll(at(700), "b", false)
			e.clearPromise()
		}, 700},
		{"yes was said to one who leads by now", 0, func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.answerPoll(at(700), "b", false)
			e.onLeaderContact(at(705), "b", 4, 4)
			e.onRelease(at(710), 4, "", "me")
		}, 710},
		{"released to this node", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "me", "me") }, 510},
		{"released to another", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onRelease(at(510), 3, "b", "me") }, 700},
		{"released, but there is a later leader", 0, func(e *State) { e.onLeaderContact(at(500), "b", 4, 4); e.onRelease(at(510), 3, "", "me") }, 700},
		{"released after a later leader was heard, second in rank", 1, func(e *State) {
			e.onLeaderContact(at(500), "b", 4, 4)
			e.onRelease(at(510), 3, "", "me")
		}, 715},
		{"released before a later leader was heard, second in rank", 1, func(e *State) {
			e.onRelease(at(490), 3, "", "me")
			e.onLeaderContact(at(500), "b", 4, 4)
		}, 715},
		{"gone", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.onLeaderDeath("a") }, 606},
		{"a vote was granted", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.restartTimer(at(705)) }, 905},
		{"yes was said to another", 0, func(e *State) { e.onLeaderContact(at(500), "a", 3, 3); e.answerPoll(at(700), "b", false) }, 740},
		{"no was heard", 0, func(e *State) {
			e.onLeaderContact(at(500), "a", 3, 3)
			e.beginPoll()
			e.endPoll(at(710), false)
		}, 730},
	} {
		e := testRules()
		if c.do(e); since(e.nextPollTime(c.before)) != c.want {
			t.Errorf("%s: due at %d, want %d", c.name, since(e.nextPollTime(c.before)), c.want)
		}
	}
}

func TestAnswers(t *testing.T) {
	quiet := func() *State { e := testRules(); e.onLeaderContact(at(500), "a", 3, 3); return e }
	if e := quiet(); e.answerPoll(at(699), "b", false) {
		t.Error("yes while the leader may have a lease")
	}
	e := quiet()
	if !e.answerPoll(at(700), "b", true) || !e.answerPoll(at(710), "b", true) {
		t.Error("no to the one it said yes to")
	}
	if e.answerPoll(at(711), "c", true) || !e.answerPoll(at(750), "c", true) {
		t.Error("a yes binds for 40 ms, not less or more")
	}
	e = quiet()
	e.beginPoll()
	if e.answerPoll(at(700), "b", true) {
		t.Error("the better rank gave way")
	}
	if !e.answerPoll(at(700), "b", false) {
		t.Error("the lesser rank did not give way")
	}
	if e.endPoll(at(701), true) {
		t.Error("it is a candidate although it has just said yes to another")
	}
	e = quiet()
	e.beginPoll()
	e.onLeaderContact(at(702), "a", 3, 3)
	if e.endPoll(at(703), true) {
		t.Error("it is a candidate although the leader has spoken")
	}
	e = quiet()
	e.beginPoll()
	if !e.endPoll(at(703), true) || since(e.silenceStart) != 703 {
		t.Error("it is no candidate although all say yes")
	}
}

func TestLease(t *testing.T) {
	three, five := []string{"me", "a", "b"}, []string{"me", "a", "b", "c", "d"}
	for _, c := range []struct {
		name   string
		voters []string
		do     func(e *State)
		want   int // 0: none
	}{
		{"nobody has acknowledged", three, func(*State) {}, 0},
		{"one of three, from when it was sent", three, func(e *State) { e.recordAck("a", 3, at(500)) }, 600},
		{"the newer of two", three, func(e *State) { e.recordAck("a", 3, at(500)); e.recordAck("b", 3, at(520)) }, 620},
		{"an older reply comes later", three, func(e *State) { e.recordAck("a", 3, at(520)); e.recordAck("a", 3, at(500)) }, 620},
		{"a reply of an earlier term comes later", three, func(e *State) {
			e.recordAck("a", 3, at(500))
			e.recordAck("a", 2, at(520))
		}, 600},
		{"the voter's first hello arrives after the request was sent", three, func(e *State) {
			e.recordHello(at(505), "a", ident.ID{}, 200*ms)
			e.recordAck("a", 3, at(500))
		}, 600},
		{"of another term", three, func(e *State) { e.recordAck("a", 2, at(500)) }, 0},
		{"of one that does not vote", three, func(e *State) { e.recordAck("x", 3, at(500)) }, 0},
		{"one of five", five, func(e *State) { e.recordAck("a", 3, at(500)) }, 0},
		{"the second newest of five", five, func(e *State) {
			e.recordAck("a", 3, at(500))
			e.recordAck("b", 3, at(510))
			e.recordAck("c", 3, at(505))
		}, 605},
		{"a voter that promises less", three, func(e *State) { e.recordHello(at(0), "b", ident.ID{}, 100*ms); e.recordAck("a", 3, at(500)) }, 550},
		{"a voter that promises more", three, func(e *State) { e.recordHello(at(0), "b", ident.ID{}, 900*ms); e.recordAck("a", 3, at(500)) }, 600},
		{"alone", []string{"me"}, func(*State) {}, 630},
		{"itself without a vote", []string{"a", "b", "c"}, func(e *State) { e.recordAck("a", 3, at(500)) }, 0},
		{"it was released", three, func(e *State) { e.recordAck("a", 3, at(500)); e.onRelease(at(501), 3, "", "me") }, 0},
	} {
		e := testRules()
		c.do(e)
		l := e.renewLease(at(530), "me", 3, c.voters)
		if got := e.lease(at(530), true, 3); got.Valid != (c.want != 0) || got.Valid && since(l.Until) != c.want {
			t.Errorf("%s: %v until %d, want %d", c.name, got.Valid, since(l.Until), c.want)
		}
	}
}

func TestLeaseEnds(t *testing.T) {
	e := testRules()
	e.recordAck("a", 3, at(500))
	e.renewLease(at(501), "me", 3, []string{"me", "a", "b"})
	for _, c := range []struct {
		name  string
		now   int
		leads bool
		term  uint64
		want  bool
	}{
		{"in time", 599, true, 3, true},
		{"over", 600, true, 3, false},
		{"not leader", 550, false, 3, false},
		{"another term", 550, true, 4, false},
	} {
		if got := e.lease(at(c.now), c.leads, c.term).Valid; got != c.want {
			t.Errorf("%s: valid %v", c.name, got)
		}
	}
	// While it is transferred it is over for this node, and does not grow.
	e.ownLease.Transferring = true
	e.recordAck("a", 3, at(550))
	e.renewLease(at(551), "me", 3, []string{"me", "a", "b"})
	if l := e.lease(at(551), true, 3); l.Valid || !l.Transferring || since(l.Until) != 600 {
		t.Errorf("during a transfer: %+v", l)
	}
	if got := e.lease(at(551), true, 4); got.Transferring {
		t.Errorf("as the leader of the next term: got %+v, want no transfer", got)
	}
	// What was transferred comes back in another term only.
	e.onRelease(at(560), 3, "", "me")
	e.recordAck("a", 3, at(570))
	e.renewLease(at(571), "me", 3, []string{"me", "a", "b"})
	if e.lease(at(571), true, 3).Valid {
		t.Error("a released term came back")
	}
	e.recordAck("a", 4, at(580))
	e.renewLease(at(581), "me", 4, []string{"me", "a", "b"})
	if l := e.lease(at(581), true, 4); !l.Valid || l.Transferring {
		t.Errorf("the next term: %+v", l)
	}
}
