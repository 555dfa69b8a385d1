package election

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
)

// slowToClose is a connection whose peer does not read the last alert of TLS.
type slowToClose struct{ net.Conn }

func (slowToClose) Close() error {
	time.Sleep(time.Second)
	return nil
}

// TestSlowCloseBlocksNoMutex: a bubble's clock would stop, and the test never end, if a goroutine
// waited for a mutex while a stream is being closed.
func TestSlowCloseBlocksNoMutex(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		e := New("a", Rank{}, 200*ms, 0, slog.New(slog.DiscardHandler))
		tr := NewTransport(e, noStreams{}, memnet.Addr(0), hclog.NewNullLogger())
		if _, err := tr.Layer.track(transport.Stream{Conn: slowToClose{}}); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		var all sync.WaitGroup
		for range 2 {
			all.Go(func() {
				_ = tr.Close()
				if took := time.Since(start); took != time.Second {
					t.Errorf("Close returned after %v, want when the stream is closed, after 1s", took)
				}
				if _, err := tr.Layer.track(transport.Stream{Conn: slowToClose{}}); err == nil {
					t.Error("a stream was accepted after Close")
				}
			})
		}
		all.Wait()
	})
}

// noStreams is a port at which nothing arrives.
type noStreams struct{ transport.Streams }

func (noStreams) Accept(transport.Purpose) <-chan transport.Stream { return nil }

func TestRequestsGoToTheNewestAddressOfANode(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.trans.AddrOf = func(id string) (netip.AddrPort, bool) { return memnet.Addr(1), id == n.b.id }
		timeoutNow := func(p *scriptedPeer, configured raft.ServerAddress) error {
			return n.trans.TimeoutNow(raft.ServerID(p.id), configured, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		}
		expect(t, "error for a node that has moved", timeoutNow(n.b, n.c.addr), nil)
		expect(t, "error for a node that has reported no address", timeoutNow(n.c, n.c.addr), nil)
	})
}

// Raft asks for a vote only once in an election.
func TestARequestSurvivesConnectionsFromBeforeARestart(t *testing.T) {
	for _, kind := range []requestKind{preVoteRequest, voteRequest} {
		runNode(t, string(kind), nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.b.react(kind, reaction{delay: ms})
			var all sync.WaitGroup
			for range connsKept {
				all.Go(func() { n.askFor(kind, n.b, 2) })
			}
			all.Wait()
			n.b.closeStreams()
			_, err := n.askFor(kind, n.b, 2)
			expect(t, "error", err, nil)
			expect(t, "requests that arrived", n.b.count(kind, 0), connsKept+1)
		})
	}
}

func TestALeaseSurvivesConnectionsFromBeforeARestart(t *testing.T) {
	withNode(t, nodeSetup{peers: 1, raftTimeout: shippedRaftTimeout}, func(t *testing.T, n *testNode) {
		n.stand()
		n.sleepUntil(210)
		n.b.closeStreams()
		n.sleepUntil(240)
		expect(t, "end of the lease", n.millis(n.Lease().Until), 340)
	})
}

func TestHowLongAVoteRequestWaits(t *testing.T) {
	for _, c := range []struct {
		name     string
		syncTime time.Duration
		silent   bool // the peer's host does not even answer the connect
		want     int
	}{
		{"fast disks", 0, false, 600},
		{"slow disks", 100 * ms, false, 10_600},
		{"slow disks, and no connection", 100 * ms, true, 600},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.disk.reportedSync.Store(int64(c.syncTime))
			n.b.react(voteRequest, noReply)
			if c.silent {
				n.b.host.Vanish(true)
			}
			_, err := n.askFor(voteRequest, n.b, 2)
			expect(t, "the request fails", err != nil, true)
			expect(t, "time of the failure", n.now(), c.want)
		})
	}
}

// A connection of a campaign may have died unnoticed by the next one, which would then wait in vain.
func TestNoConnectionOfASlowVoteIsKept(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.disk.reportedSync.Store(int64(100 * ms))
		_, err := n.askFor(voteRequest, n.b, 2)
		n.must(err)
		n.sleepUntil(1)
		open, _ := n.b.streamCounts()
		expect(t, "open streams", open, 0)
	})
}

func TestUnusedConnectionsAreClosed(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.must(n.sendEntries(entriesUpTo7()))
		n.trans.CloseIdle()
		n.must(leaderRequests["pipeline"](n))
		err := n.trans.TimeoutNow(raft.ServerID(n.c.id), n.b.addr, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		expect(t, "a request to the wrong node fails", err != nil, true)
		n.follow(n.b, 2)
		n.b.trans.CloseStreams()
		n.sleepUntil(1)
		open, all := n.b.streamCounts()
		expect(t, "streams that were dialled", all, 3)
		expect(t, "open streams at the peer", open, 0)
		expect(t, "streams that the node remembers", len(n.trans.Layer.conns), 0)
	})
}

func TestAStreamThatArrivesAfterCloseIsClosed(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.trans.Close()
		_, err := n.trans.Layer.dialNode(t.Context(), memnet.Addr(1))
		expect(t, "the dial fails", err != nil, true)
		n.sleepUntil(1)
		open, _ := n.b.streamCounts()
		expect(t, "open streams", open, 0)
	})
}

// Raft's shutdown waits for its requests.
func TestCloseEndsEveryRequestAtOnce(t *testing.T) {
	for name, request := range map[string]func(n *testNode) error{
		"a dial": func(n *testNode) error {
			n.b.host.Vanish(true)
			return n.sendEntries(entriesUpTo7())
		},
		"entries": func(n *testNode) error {
			n.b.react(entriesRequest, noReply)
			return n.sendEntries(entriesUpTo7())
		},
		"a vote request that waits for the vote rule": func(n *testNode) error {
			_, err := n.askFor(voteRequest, n.b, 2)
			return err
		},
		"a candidate's request": func(n *testNode) error { return outcome(nil, n.c.ask(voteRequest, 2, logEnd{1, 1})) },
		"a leader's request that waits for the disk": func(n *testNode) error {
			n.disk.logSync.Store(int64(time.Second))
			return n.b.sendEntries(2, 2)
		},
	} {
		runNode(t, name, nodeSetup{passive: true, silence: time.Second}, func(t *testing.T, n *testNode) {
			n.schedule(50, func() { n.trans.Close() })
			expect(t, "the request fails", request(n) != nil, true)
			expect(t, "time of the failure", n.now(), 50)
		})
	}
}

// Raft stops reading replies when it sees a newer term, although it may still be sending.
func TestAPipelineKeepsRepliesThatRaftDoesNotRead(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		p, err := n.trans.AppendEntriesPipeline(raft.ServerID(n.b.id), n.b.addr)
		n.must(err)
		defer p.Close()
		const requests = 20
		for index := range uint64(requests) {
			_, err := p.AppendEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: index}, &raft.AppendEntriesResponse{})
			n.must(err)
		}
		for index := range uint64(requests) {
			expect(t, "the request of the next reply", (<-p.Consumer()).Request().PrevLogEntry, index)
		}
	})
}

// These requests are no heartbeats: the sender of heartbeats would repeat them, and hold back the reply.
func TestARequestAboutTheLogIsSentOnce(t *testing.T) {
	for i, q := range []raft.AppendEntriesRequest{
		{Term: 2, Entries: logEntries(1, 1, 2)},
		{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1},
		{Term: 2, LeaderCommitIndex: 1},
	} {
		runNode(t, fmt.Sprint(i), nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			expect(t, "error", n.sendEntries(&q), nil)
			n.sleepUntil(500)
			expect(t, "requests", n.b.count(entriesRequest, 0), 1)
		})
	}
}

func TestSpareConnectionsSaveTheDialInAFailover(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		check := func(when string, wantOpen, wantAll int) {
			t.Helper()
			synctest.Wait()
			open, all := n.b.streamCounts()
			expect(t, when+": open streams", open, wantOpen)
			expect(t, when+": streams that were dialled", all, wantAll)
		}
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go n.trans.Layer.SparePool.Refill(ctx, memnet.Addr(1), 100*ms)
		n.sleepUntil(500)
		check("idle", 2, 2)

		err := n.trans.TimeoutNow(raft.ServerID(n.c.id), n.b.addr, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{})
		expect(t, "a request for another node at that address fails", err != nil, true)
		check("after that request", 2, 3)

		_, err = n.askFor(voteRequest, n.b, 2)
		n.must(err)
		n.must(n.sendEntries(entriesUpTo7()))
		check("after a vote and an entry", 2, 3)
		n.b.react(entriesRequest, reaction{delay: ms})
		go n.sendEntries(entriesUpTo7())
		n.must(n.sendEntries(entriesUpTo7()))
		check("after a third stream", 3, 4)
		n.sleepUntil(600)
		check("refilled", 5, 6)

		cancel()
		check("after the end", 3, 6)
		n.trans.CloseIdle()
		expect(t, "error of a request after the end", n.sendEntries(entriesUpTo7()), nil)
	})
}

func TestSpareConnectionsAreDialledAgainAfterAPause(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.b.host.Vanish(false)
		go n.trans.Layer.SparePool.Refill(t.Context(), memnet.Addr(1), 100*ms)
		n.sleepUntil(250)
		restarted := n.net.Host(1, n.b.hello).Accept(transport.PurposeRaft)
		n.sleepUntil(299)
		expect(t, "streams during the pause", len(restarted), 0)
		n.sleepUntil(300)
		expect(t, "streams after the pause", len(restarted), sparesPerPeer)
	})
}
