package election

import (
	"net"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/transport"
)

func TestASnapshotRestartsRaftOnlyIfTheLogWasLonger(t *testing.T) {
	for _, c := range []struct {
		name       string
		term, last uint64 // of the snapshot; the log ends at index 5 of term 2
		err        error
		restarts   int32
	}{
		{"the log is longer", 2, 4, nil, 1},
		{"the log ends with the snapshot", 2, 5, nil, 0},
		{"the log is shorter", 2, 6, nil, 0},
		{"a deposed leader sends it", 1, 4, errRefused, 0},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.must(n.b.sendEntries(2, 5))
			expect(t, "error", n.b.sendSnapshot(c.term, c.last), c.err)
			expect(t, "restarts", n.restarts.Load(), c.restarts)
		})
	}
}

// Only a heartbeat that changes neither term nor state may overtake raft's main loop, where it would race
// with the votes.
func TestWhichHeartbeatsWaitForTheDisk(t *testing.T) {
	storeEntries := func(n *testNode) {
		n.disk.logSync.Store(int64(500 * ms))
		go n.b.sendEntries(2, 2)
	}
	storeOwnVote := func(n *testNode) {
		n.disk.voteSync.Store(int64(500 * ms))
		n.standInVain()
	}
	for _, c := range []struct {
		name string
		busy func(n *testNode) // keeps raft's main loop busy in term 2, until 500
		term uint64
		want int // time of the reply
	}{
		{"of the current term", storeEntries, 2, 10},
		{"of a later term", storeEntries, 3, 500},
		{"to a candidate", storeOwnVote, 2, 500},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			c.busy(n)
			n.sleepUntil(10)
			n.follow(n.c, c.term)
			expect(t, "time of the reply", n.now(), c.want)
		})
	}
}

// Requests that waited for ever would use up the streams that their sender may open.
func TestARequestDoesNotWaitForAStuckDiskForEver(t *testing.T) {
	for name, request := range map[string]func(n *testNode) error{
		"entries":   func(n *testNode) error { return n.b.sendEntries(2, 3) },
		"snapshot":  func(n *testNode) error { return n.b.sendSnapshot(2, 3) },
		"heartbeat": func(n *testNode) error { return n.c.sendHeartbeat(3) },
		"vote":      func(n *testNode) error { return outcome(nil, n.c.ask(voteRequest, 3, logEnd{2, 2})) },
	} {
		runNode(t, name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.disk.logSync.Store(int64(time.Hour))
			go n.b.sendEntries(2, 2)
			n.sleepUntil(500)
			expect(t, "the request fails", request(n) != nil, true)
			expect(t, "time of the failure", n.now(), 2500)
		})
	}
}

// The successor has stood as soon as it got the release, and raft's TimeoutNow comes after that.
func TestALateTimeoutNowDoesNotDeposeTheSuccessor(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.stand()
		expect(t, "error", n.b.sendTimeoutNow(), nil)
		n.sleepUntil(50)
		expect(t, "lease", n.Lease().Valid, true)
		expect(t, "term", n.raft.CurrentTerm(), 2)
	})
}

func TestARequestIsASignOfLifeUnlessItMayBeOld(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		for _, c := range []struct{ heartbeat, spoke int }{{100, 100}, {5000, 100}, {5100, 100}, {5200, 5200}} {
			n.sleepUntil(c.heartbeat)
			n.follow(n.b, 2)
			expect(t, "last sign of life", n.millis(n.StatusOf(n.b.id).SpokeAt), c.spoke)
		}
		expect(t, "process, from the stream's hello", n.StatusOf(n.b.id).Process, n.b.hello.Boot)
	})
}

func TestAStreamThatNamesAnotherNodeIsClosed(t *testing.T) {
	for name, q := range map[string]raft.AppendEntriesRequest{
		"heartbeat": {Term: 2},
		"entries":   {Term: 2, PrevLogEntry: 1, PrevLogTerm: 1},
	} {
		runNode(t, name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			q.RPCHeader = n.c.header()
			err := n.b.trans.AppendEntries("", "", &q, &raft.AppendEntriesResponse{})
			expect(t, "the request fails", err != nil, true)
			n.sleepUntil(1)
			expect(t, "open streams", len(n.trans.Layer.conns), 0)
			expect(t, "term", n.raft.CurrentTerm(), 1)
		})
	}
}

// Each reconnect of a peer would otherwise leave goroutines and buffers behind.
func TestServingAStreamEndsWithTheStream(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		near, far := net.Pipe()
		c, err := n.trans.Layer.track(transport.Stream{Conn: near, Hello: n.b.hello})
		n.must(err)
		n.schedule(50, func() { far.Close() })
		n.schedule(100, func() { n.trans.Close() })
		n.trans.serveConn(c)
		expect(t, "time of the end", n.now(), 50)
	})
}
