package election

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
)

func TestFullPeerTableKeepsVoters(t *testing.T) {
	e := newState(at(0), 200*ms, 0)
	hear := func(id string, n int) {
		e.makeRoomFor(id, []string{"self", "voter"})
		e.updatePeer(id, func(p *Peer) { p.recordedAt = at(n) })
	}
	hear("voter", 0)
	e.recordTiming(at(0), "voter", ident.New(), Timing{Change: 2, Heartbeat: 100 * ms})
	for n := 1; n <= 3*ident.NodesMax; n++ {
		hear(fmt.Sprint("replaced", n), n)
		hear("learner", n)
	}
	if len(e.peers) != ident.NodesMax {
		t.Errorf("got %d records, want %d", len(e.peers), ident.NodesMax)
	}
	if got := e.timeoutOf("voter"); got != 100*ms {
		t.Errorf("the silent voter's timeout: got %v, want the 100ms that it has reported", got)
	}
	for id, want := range map[string]bool{"learner": true, "replaced1": false, fmt.Sprint("replaced", 3*ident.NodesMax): true} {
		if _, got := e.peers[id]; got != want {
			t.Errorf("a record of %s: got %v, want %v", id, got, want)
		}
	}
}

func TestManyReplacedNodesDoNotEvictAVoter(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.RecordPeer(n.b.hello)
		const first, last = 10, 10 + ident.NodesMax
		for place := first; place <= last; place++ {
			time.Sleep(ms)
			n.RecordPeer(helloOf(place))
		}
		for place, want := range map[int]bool{1: true, first: false, first + 1: false, first + 2: true, last: true} {
			known := !n.StatusOf(helloOf(place).Node.String()).Process.IsZero()
			expect(t, fmt.Sprint("node ", place, " is known"), known, want)
		}
	})
}

// The partner in a pair takes over without a quorum if it knows that the other process has ended. If it
// mistakes a packet filter or an earlier process for that, both hold the addresses.
func TestWhatIsKnownAboutAPeersProcess(t *testing.T) {
	peer := helloOf(1)
	id := peer.Node.String()
	restarted := peer
	restarted.Boot = ident.ID{9}
	type step func(e *Elector)
	hello := func(h transport.Hello) step { return func(e *Elector) { e.RecordPeer(h) } }
	opened := func(h transport.Hello) step { return func(e *Elector) { e.OnLifelineOpened(h) } }
	var (
		answered step = func(e *Elector) { e.UpdatePeer(id, func(p *Peer) { p.AnsweredAt = time.Now() }) }
		refused  step = func(e *Elector) { e.OnPortClosed(peer) }
		accepted step = func(e *Elector) { e.OnPortOpen(id) }
		freed    step = func(e *Elector) { e.RecordExit(peer, AddressFree) }
		closed   step = func(e *Elector) { e.OnLifelineEnded(peer, true) }
		reset    step = func(e *Elector) { e.OnLifelineEnded(peer, false) }
		longGap  step = func(*Elector) { time.Sleep(MaxWatchGap) }
	)
	for _, c := range []struct {
		name      string
		steps     []step
		state     ProcessState
		filtered  bool
		signalled bool // the last step wakes the watchers
	}{
		{"it runs", []step{hello(peer), opened(peer), hello(peer)}, processRunning, false, false},
		{"its port is closed", []step{hello(peer), refused}, ProcessEnded, false, true},
		{"its port is closed before any hello", []step{refused}, ProcessEnded, false, true},
		{"its port is still closed", []step{refused, refused}, ProcessEnded, false, false},
		{"its guard reports", []step{hello(peer), refused, freed}, AddressFree, false, true},
		{"its port is closed after its guard's report", []step{freed, refused}, AddressFree, false, false},
		{"its hello is read after its guard's report", []step{freed, hello(peer)}, AddressFree, false, false},
		{"it speaks after a refused connect", []step{refused, hello(peer)}, processRunning, false, true},
		{"it restarts", []step{freed, hello(restarted)}, processRunning, false, true},
		{"the earlier process is reported late", []step{refused, hello(restarted), freed}, processRunning, false, false},
		{"the next process ends without a guard", []step{freed, func(e *Elector) { e.OnPortClosed(restarted) }}, ProcessEnded, false, true},

		{"the lifeline is open", []step{opened(peer), refused}, ProcessEnded, true, true},
		{"the lifeline is open, and the guard reports", []step{opened(peer), freed}, AddressFree, false, true},
		{"the lifeline belongs to another process", []step{opened(restarted), refused}, ProcessEnded, false, true},
		{"the peer closes the lifeline", []step{opened(peer), refused, closed}, ProcessEnded, false, true},
		{"an earlier process closes its lifeline", []step{
			opened(restarted), closed, func(e *Elector) { e.OnPortClosed(restarted) },
		}, ProcessEnded, true, true},
		{"a filter resets the lifeline", []step{opened(peer), answered, reset, refused}, ProcessEnded, true, true},
		{"the machine may have rebooted", []step{opened(peer), answered, reset, longGap, refused}, ProcessEnded, false, true},
		{"a connect succeeds after the reset", []step{opened(peer), answered, reset, accepted, refused}, ProcessEnded, false, true},
		{"a connect succeeds beside the lifeline", []step{opened(peer), accepted, refused}, ProcessEnded, true, true},
		{"a filter was removed, and later the machine reboots", []step{
			opened(peer), answered, refused, accepted, hello(peer), longGap, reset, refused,
		}, ProcessEnded, false, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				e := newElector()
				var changed <-chan struct{}
				for _, do := range c.steps {
					changed = e.WatchLease()
					do(e)
				}
				expect(t, "state", e.StatusOf(id).State, c.state)
				expect(t, "filtered", e.StatusOf(id).Filtered(), c.filtered)
				expect(t, "signalled", wait.IsClosed(changed), c.signalled)
			})
		})
	}
}

func TestAnExitCountsOnlyWhileItIsWatchedWithoutAGap(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.must(n.sendEntries(entriesUpTo7()))
		expect(t, "last answer", n.millis(n.StatusOf(n.b.id).AnsweredAt), 0)
		for _, c := range []struct{ refused, watched int }{{4000, 4000}, {8999, 8999}, {13_999, 8999}, {14_000, 8999}} {
			n.sleepUntil(c.refused)
			n.OnPortClosed(n.b.hello)
			s := n.StatusOf(n.b.id)
			expect(t, fmt.Sprint("at ", c.refused, ": first seen"), n.millis(s.EndSeenAt), 4000)
			expect(t, fmt.Sprint("at ", c.refused, ": last watched"), n.millis(s.EndWatchedAt), c.watched)
		}
		expect(t, "died since an earlier report", n.DiedSince(n.b.id, n.time(3999)), true)
		expect(t, "died since a later report", n.DiedSince(n.b.id, n.time(4001)), false)
		n.OnPortOpen(n.b.id)
		expect(t, "died although its port is open", n.DiedSince(n.b.id, n.time(3999)), false)
	})
}
