package election

import (
	"testing"
	"time"

	"pen/cluster/internal/ident"
)

func TestAShorterTimeoutAppliesOnceTheLeadersProcessHasConfirmedIt(t *testing.T) {
	confirm := func(n *testNode) { n.RecordConfirmation(n.b.hello, *n.Timing()) }
	earlierProcess := func(n *testNode) {
		h := n.b.hello
		h.Boot = ident.ID{9}
		n.RecordConfirmation(h, *n.Timing())
	}
	for _, c := range []struct {
		name  string
		do    func(n *testNode)
		known bool
		want  int // time of the vote
	}{
		{"not confirmed", func(*testNode) {}, false, 200},
		{"confirmed", confirm, true, 100},
		{"confirmed, and reloaded without a change", func(n *testNode) {
			reported := *n.Timing()
			n.SetTimeout(100 * ms)
			n.RecordConfirmation(n.b.hello, reported)
		}, true, 100},
		{"confirmed by another process, and a request follows", func(n *testNode) {
			n.follow(n.b, 1) // opens the stream, so that no hello follows
			n.OnRelease(Release{Term: 1, From: n.b.id}, false)
			earlierProcess(n)
		}, true, 200},
		{"confirmed by another process, and a hello follows", func(n *testNode) {
			earlierProcess(n)
			n.RecordPeer(n.b.hello)
		}, false, 200},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.SetTimeout(100 * ms)
			expect(t, "timeout", n.Timeout(), 100*ms)
			c.do(n)
			expect(t, "the leader knows the timeout", n.KnowsTimeout(n.b.id), c.known)
			expect(t, "the node knows its own", n.KnowsTimeout(n.id), true)
			n.follow(n.b, 2)
			expect(t, "the node votes", n.c.ask(voteRequest, 3, logEnd{1, 1}), true)
			expect(t, "time of the vote", n.now(), c.want)
		})
	}
}

func TestAnImpossibleTimeoutIsNotAccepted(t *testing.T) {
	peer := helloOf(1)
	for timing, want := range map[Timing]bool{
		{Heartbeat: time.Hour, Raft: time.Hour}:       true,
		{Heartbeat: 0, Raft: time.Second}:             false,
		{Heartbeat: time.Second, Raft: -1}:            false,
		{Heartbeat: 2 * time.Hour, Raft: time.Second}: false,
	} {
		if got := newElector().RecordTiming(peer, timing); got != want {
			t.Errorf("%+v: got %t, want %t", timing, got, want)
		}
	}
}

func TestWhichReportOfATimeoutCounts(t *testing.T) {
	e, peer := newElector(), helloOf(1)
	timing := Timing{Change: 5, Heartbeat: time.Second, Raft: time.Second}
	e.RecordTiming(peer, timing)
	expect(t, "a repeated report is confirmed", e.RecordTiming(peer, timing), true)
	peer.Boot = ident.ID{9}
	timing.Change = 1
	expect(t, "the first report after a restart is confirmed", e.RecordTiming(peer, timing), true)
}

// In a pair, the holder must give up before the other node takes over, whatever either has learned.
func TestThePairsHolderUsesTheShortestTimeoutAndItsPartnerTheLongest(t *testing.T) {
	peer := helloOf(1)
	for _, c := range []struct {
		name            string
		own, peer       time.Duration // the node has started with 200 ms
		holder, partner time.Duration
	}{
		{"the peer's is longer", 200 * ms, 500 * ms, 200 * ms, 500 * ms},
		{"the peer's is shorter", 200 * ms, 100 * ms, 100 * ms, 200 * ms},
		{"the own has grown, and is not confirmed", 800 * ms, 500 * ms, 200 * ms, 800 * ms},
	} {
		e := newElector()
		e.SetTimeout(c.own)
		e.RecordTiming(peer, Timing{Change: 1, Heartbeat: c.peer, Raft: c.peer})
		expect(t, c.name+": as the holder", e.PairTimeout(peer.Node.String(), true), c.holder)
		expect(t, c.name+": as its partner", e.PairTimeout(peer.Node.String(), false), c.partner)
	}
}

func TestPromisesOutliveARestartOfRaft(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		before := newElector()
		before.SetTimeout(100 * ms)
		before.SetTimeout(300 * ms)
		before.SetTimeout(testTimeout)
		expect(t, "the node abstains", before.Abstain(time.Second), true)
		n.InheritTimeouts(before)

		expect(t, "fallback during the abstention", n.SetFallback(true), false)
		expect(t, "timeout as a pair's holder", n.PairTimeout(n.b.id, true), 100*ms)
		n.follow(n.b, 2)
		expect(t, "the node votes", n.c.ask(voteRequest, 3, logEnd{1, 1}), true)
		expect(t, "time of the vote", n.now(), 300)
	})
}
