package election

import (
	"log/slog"
	"testing"
	"time"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// TestVoteAfterTimeoutChange: how long a voter keeps to what a leader may count with, when its own
// timeout of 200 ms changes.
func TestVoteAfterTimeoutChange(t *testing.T) {
	first, second := ident.ID{1}, ident.ID{2}
	hear := func(e *State, n int) { e.onLeaderContact(at(n), "a", 3, 3) }
	for _, c := range []struct {
		name string
		do   func(e *State)
		want int
	}{
		{"longer, heard after that", func(e *State) { e.setTimeout(500 * ms); hear(e, 1000) }, 1500},
		{"longer, heard before", func(e *State) { hear(e, 1000); e.setTimeout(500 * ms) }, 1200},
		{"shorter, and the leader has not confirmed", func(e *State) { e.setTimeout(100 * ms); hear(e, 1000) }, 1200},
		{"shorter and confirmed", func(e *State) {
			e.setTimeout(100 * ms)
			e.recordConfirmation("a", first, 2)
			hear(e, 1000)
		}, 1100},
		{"shorter and confirmed, and what was acknowledged before", func(e *State) {
			hear(e, 1000)
			e.setTimeout(100 * ms)
			e.recordConfirmation("a", first, 2)
			hear(e, 1010)
		}, 1200},
		{"confirmed by another", func(e *State) {
			e.setTimeout(100 * ms)
			e.recordConfirmation("b", first, 2)
			hear(e, 1000)
		}, 1200},
		{"confirmed by the process before", func(e *State) {
			e.setTimeout(100 * ms)
			e.recordConfirmation("a", first, 2)
			e.dropStaleConfirmation("a", second)
			hear(e, 1000)
		}, 1200},
		{"confirmed, but there is a later change", func(e *State) {
			e.setTimeout(100 * ms)
			e.setTimeout(150 * ms)
			e.recordConfirmation("a", first, 2)
			hear(e, 1000)
		}, 1200},
		{"up and down, and only the time before is confirmed", func(e *State) {
			e.recordConfirmation("a", first, 1)
			e.setTimeout(500 * ms)
			e.setTimeout(100 * ms)
			hear(e, 1000)
		}, 1500},
		{"a new leader has confirmed, the one before had not", func(e *State) {
			e.setTimeout(100 * ms)
			hear(e, 1000)
			e.recordConfirmation("b", first, 2)
			e.onLeaderContact(at(1010), "b", 4, 4)
		}, 1110},
		{"not confirmed, and the leader's process is gone", func(e *State) {
			e.setTimeout(100 * ms)
			hear(e, 1000)
			e.onLeaderDeath("a")
		}, 1106},
	} {
		e := testRules()
		if c.do(e); since(e.voteAllowedAt()) != c.want {
			t.Errorf("%s: a vote may leave at %d, want %d", c.name, since(e.voteAllowedAt()), c.want)
		}
	}
}

// TestLeaseAfterTimeoutChange: with which timeout a leader counts what a has acknowledged, which
// had 200 ms. The leader and the other voter have a second.
func TestLeaseAfterTimeoutChange(t *testing.T) {
	boot, next := ident.ID{1}, ident.ID{2}
	announce := func(e *State, n int, change uint64, hb time.Duration) bool {
		return e.recordTiming(at(n), "a", boot, Timing{Change: change, Heartbeat: hb, Raft: 200 * ms})
	}
	for _, c := range []struct {
		name string
		do   func(e *State)
		want int // the end of the lease; 0: there is none
	}{
		{"as it was", func(e *State) { e.recordAck("a", 3, at(1000)) }, 1100},
		{"longer, sent after it was announced", func(e *State) { announce(e, 1000, 2, 400*ms); e.recordAck("a", 3, at(1000)) }, 1200},
		{"longer, sent before", func(e *State) { announce(e, 1005, 2, 400*ms); e.recordAck("a", 3, at(1000)) }, 1100},
		{"longer twice, sent before both", func(e *State) {
			announce(e, 1005, 2, 400*ms)
			announce(e, 1006, 3, 800*ms)
			e.recordAck("a", 3, at(1000))
		}, 1100},
		{"longer twice, sent in between", func(e *State) {
			announce(e, 700, 2, 400*ms)
			announce(e, 1006, 3, 800*ms)
			e.recordAck("a", 3, at(1000))
		}, 1200},
		{"a lease that had run out does not come back", func(e *State) { announce(e, 1005, 2, 800*ms); e.recordAck("a", 3, at(900)) }, 0},
		{"shorter, sent before", func(e *State) { announce(e, 1005, 2, 100*ms); e.recordAck("a", 3, at(1000)) }, 1050},
		{"shorter, and the lease that there is", func(e *State) {
			e.recordAck("a", 3, at(1000))
			e.renewLease(at(1001), "me", 3, []string{"me", "a", "b"})
			announce(e, 1005, 2, 100*ms)
		}, 1100},
		{"an older change comes late", func(e *State) {
			announce(e, 900, 3, 100*ms)
			if announce(e, 905, 2, 400*ms) {
				t.Error("an older change was confirmed")
			}
			e.recordAck("a", 3, at(1000))
		}, 1050},
		{"the hello of the same process comes late", func(e *State) {
			announce(e, 900, 2, 100*ms)
			e.recordHello(at(905), "a", boot, 200*ms)
			e.recordAck("a", 3, at(1000))
		}, 1050},
		{"longer, and reported again", func(e *State) {
			announce(e, 950, 2, 400*ms)
			announce(e, 1005, 2, 400*ms)
			e.recordAck("a", 3, at(1000))
		}, 1200},
		{"longer, and silent since long before", func(e *State) {
			e.recordAck("a", 3, at(100))
			announce(e, 200, 2, 400*ms)
			e.recordAck("b", 3, at(1000))
		}, 1200},
		{"another process, with a shorter one", func(e *State) {
			announce(e, 800, 2, 400*ms)
			e.recordHello(at(900), "a", next, 100*ms)
			e.recordAck("a", 3, at(1000))
		}, 1050},
		{"another process, with a longer one", func(e *State) {
			announce(e, 900, 2, 100*ms)
			e.recordHello(at(1005), "a", next, 800*ms)
			e.recordAck("a", 3, at(1000))
		}, 1050},
	} {
		e := newState(t0, time.Second, 0)
		e.recordHello(t0, "b", ident.ID{3}, time.Second)
		e.recordHello(t0, "a", boot, 200*ms)
		c.do(e)
		e.renewLease(at(1010), "me", 3, []string{"me", "a", "b"})
		if l := e.lease(at(1010), true, 3); l.Valid != (c.want != 0) || l.Valid && since(l.Until) != c.want {
			t.Errorf("%s: %v until %d, want %d", c.name, l.Valid, since(l.Until), c.want)
		}
	}
}

// TestTimeoutsOutliveRaft: a process that has confirmed a shorter timeout counts with that in its
// next life of raft, also if it gets no other word than the hello.
func TestTimeoutsOutliveRaft(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	hello := transport.Hello{Node: ident.ID{1}, Boot: ident.ID{2}, Heartbeat: time.Second}
	before := New("me", Rank{}, time.Second, 0, log)
	before.RecordPeer(hello)
	if !before.RecordTiming(hello, Timing{Change: 2, Heartbeat: 100 * ms, Raft: time.Second}) {
		t.Fatal("a new timeout is not confirmed")
	}
	e := New("me", Rank{}, time.Second, 0, log)
	e.InheritTimeouts(before)
	e.RecordPeer(hello)
	if got := e.State.timeoutOf(hello.Node.String()); got != 100*ms {
		t.Errorf("it counts with %v", got)
	}
	if e.Timing().Change <= before.Timing().Change {
		t.Error("what the others know of the life before passes for new")
	}
}

// TestShortestTimeout: heartbeats suffice for everybody.
func TestShortestTimeout(t *testing.T) {
	e := newState(t0, time.Second, 0)
	e.recordHello(t0, "a", ident.ID{1}, 500*ms)
	e.recordTiming(t0, "b", ident.ID{2}, Timing{Change: 2, Heartbeat: time.Second, Raft: 200 * ms})
	e.recordHello(t0, "c", ident.ID{3}, ms)
	for want, voters := range map[time.Duration][]string{
		time.Second: {"me"}, 500 * ms: {"me", "a"}, 200 * ms: {"me", "a", "b"}, MinTimeout: {"me", "a", "b", "c"},
	} {
		if got := e.shortestTimeout(voters); got != want {
			t.Errorf("%v: %v, want %v", voters, got, want)
		}
	}
}
