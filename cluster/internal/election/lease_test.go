package election

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/internal/base/wait"
)

var asLeader = nodeSetup{raftTimeout: shippedRaftTimeout}

func TestALeaseLastsWhileAQuorumReplies(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.everyPeer(heartbeatRequest, reaction{delay: 30 * ms})
		changed := n.WatchLease()
		n.stand()
		expect(t, "the start is signalled", wait.IsClosed(changed), true)
		expect(t, "first lease", n.Lease(), Lease{Valid: true, Term: 2, Until: n.time(100)})

		changed = n.WatchLease()
		n.sleepUntil(200)
		n.awaitSignal("a renewal", n.LeaseRenewed)
		for sent := 200; sent < 1000; sent += 40 {
			n.awaitSignal("a renewal", n.LeaseRenewed)
			expect(t, "time of the renewal", n.now(), sent+30)
			expect(t, "end of the lease", n.millis(n.Lease().Until), sent+100)
		}
		expect(t, "a change is signalled meanwhile", wait.IsClosed(changed), false)

		n.everyPeer(heartbeatRequest, noReply)
		n.awaitSignal("the end of the lease", changed)
		expect(t, "time of the signal for the end", n.now(), 960+100)
		expect(t, "valid afterwards", n.Lease().Valid, false)
	})
}

// The second reply to one round of heartbeats must not make the holder renew its fence again.
func TestOneRoundOfHeartbeatsRenewsOnce(t *testing.T) {
	withNode(t, nodeSetup{raftTimeout: shippedRaftTimeout, learners: []int{2}}, func(t *testing.T, n *testNode) {
		n.c.react(heartbeatRequest, reaction{delay: 5 * ms})
		n.stand()
		n.sleepUntil(200)
		n.awaitSignal("a renewal", n.LeaseRenewed)
		n.awaitSignal("a renewal", n.LeaseRenewed)
		expect(t, "time of the next renewal", n.now(), 240)
	})
}

func TestALearnerGivesNoLease(t *testing.T) {
	withNode(t, nodeSetup{raftTimeout: shippedRaftTimeout, learners: []int{2}}, func(t *testing.T, n *testNode) {
		n.b.react(entriesRequest, noReply)
		n.b.react(heartbeatRequest, noReply)
		n.stand()
		n.sleepUntil(100)
		expect(t, "the learner has replied", n.AckedWithin(n.c.id, 50*ms), true)
		expect(t, "valid", n.Lease().Valid, false)
		expect(t, "renewals", len(n.LeaseRenewed), 0)
	})
}

func TestALeaseEndsWithTheLeadership(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.stand()
		n.sleepUntil(210)
		n.follow(n.b, 3)
		expect(t, "valid", n.Lease().Valid, false)
		n.sleepUntil(400)
		expect(t, "heartbeats of the deposed leader", n.c.count(heartbeatRequest, 210), 0)
	})
}

func TestATransferEndsTheLease(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.stand()
		n.sleepUntil(210)
		_, ok := n.BeginTransfer(1)
		expect(t, "a transfer of another term begins", ok, false)

		changed := n.WatchLease()
		until, ok := n.BeginTransfer(2)
		expect(t, "the transfer begins", ok, true)
		expect(t, "end of the wait for the release", n.millis(until), 300)
		expect(t, "the transfer is signalled", wait.IsClosed(changed), true)
		changed = n.WatchLease()
		n.sleepUntil(250)
		expect(t, "lease", n.Lease(), Lease{Term: 2, Until: until, Transferring: true})
		expect(t, "a further change is signalled", wait.IsClosed(changed), false)

		n.OnRelease(Release{Term: 2}, false)
		_, ok = n.BeginTransfer(2)
		expect(t, "a transfer of the released term begins", ok, false)

		n.follow(n.b, 2)
		expect(t, "transferring as a follower", n.Lease().Transferring, false)
		expect(t, "the end of the transfer is signalled", wait.IsClosed(changed), true)
	})
}

func TestAReleaseEndsTheOwnLeaseAtOnce(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.stand()
		changed := n.WatchLease()
		n.OnRelease(Release{Term: 2}, false)
		n.sleepUntil(1)
		expect(t, "the end is signalled", wait.IsClosed(changed), true)
		n.sleepUntil(200)
		expect(t, "lease after further heartbeats", n.Lease(), Lease{Term: 2, Until: n.time(100)})
	})
}

func TestATransferWaitsForTheReleaseOrTheEndOfTheLease(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(n *testNode, cancel func()) // at 30
		at   int
		err  error
	}{
		{"released", func(n *testNode, _ func()) { n.OnRelease(Release{Term: 2}, false) }, 30, nil},
		{"an earlier term is released", func(n *testNode, _ func()) { n.OnRelease(Release{Term: 1}, false) }, 100, nil},
		{"cancelled", func(_ *testNode, cancel func()) { cancel() }, 30, context.Canceled},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			n.schedule(30, func() { c.do(n, cancel) })
			expect(t, "error", n.AwaitRelease(ctx, 2, n.time(100)), c.err)
			expect(t, "end of the wait", n.now(), c.at)
		})
	}
}

func TestALeaseSuitsTheVoterWithTheShortestTimeout(t *testing.T) {
	for name, shorten := range map[string]func(n *testNode){
		"from its hello": func(n *testNode) { n.c.host.Hello.Heartbeat = 100 * ms },
		"from its report": func(n *testNode) {
			n.RecordTiming(n.c.hello, Timing{Change: 2, Heartbeat: 100 * ms, Raft: testTimeout})
		},
	} {
		// Raft's first heartbeat would come long after the end of the lease.
		runNode(t, name, nodeSetup{raftTimeout: 2 * time.Second}, func(t *testing.T, n *testNode) {
			shorten(n)
			n.everyPeer(voteRequest, reaction{delay: ms})
			n.stand()
			n.sleepUntil(1)
			changed := n.WatchLease()
			n.sleepUntil(190)
			expect(t, "lease", n.Lease(), Lease{Valid: true, Term: 2, Until: n.time(180 + 50)})
			expect(t, "the lease was interrupted", wait.IsClosed(changed), false)
			expect(t, "repeated requests about the log", n.b.count(entriesRequest, 10), 0)
		})
	}
}

// Raft's own timers cannot be lengthened. They must not depose a leader before the new timeout would.
func TestALeaderWithALongerTimeoutOutlastsALongerPause(t *testing.T) {
	withNode(t, asLeader, func(t *testing.T, n *testNode) {
		n.SetTimeout(time.Second)
		n.stand()
		n.sleepUntil(210)
		n.everyPeer(heartbeatRequest, noReply)
		n.sleepUntil(780)
		expect(t, "state", n.raft.State(), raft.Leader)
	})
}

func TestAResignedLeaderSendsNoHeartbeats(t *testing.T) {
	for muted, want := range map[uint64]bool{1: true, 2: false} {
		runNode(t, fmt.Sprint("term ", muted), asLeader, func(t *testing.T, n *testNode) {
			n.stand()
			n.sleepUntil(210)
			n.trans.MuteTerm(muted)
			n.raft.Apply(nil, 0)
			n.sleepUntil(400)
			expect(t, "heartbeats of term 2 are sent", n.b.count(heartbeatRequest, 210) > 0, want)
			expect(t, "entries of term 2 are sent", n.b.count(entriesRequest, 210) > 0, want)
		})
	}
}

// leaderRequests are the ways in which a leader sends its log. Each sends b the entries up to index 7,
// in term 2.
var leaderRequests = map[string]func(n *testNode) error{
	"entries": func(n *testNode) error { return n.sendEntries(entriesUpTo7()) },
	"pipeline": func(n *testNode) error {
		p, err := n.trans.AppendEntriesPipeline(raft.ServerID(n.b.id), n.b.addr)
		n.must(err)
		defer p.Close()
		_, err = p.AppendEntries(entriesUpTo7(), &raft.AppendEntriesResponse{})
		n.must(err)
		return (<-p.Consumer()).Error()
	},
	"snapshot": func(n *testNode) error {
		q := &raft.InstallSnapshotRequest{Term: 2, LastLogIndex: 7}
		return n.trans.InstallSnapshot(raft.ServerID(n.b.id), n.b.addr, q, &raft.InstallSnapshotResponse{}, strings.NewReader(""))
	},
}

func entriesUpTo7() *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 5, PrevLogTerm: 2, Entries: logEntries(2, 6, 7), LeaderCommitIndex: 4}
}

// sendEntries sends b a request, as raft would.
func (n *testNode) sendEntries(q *raft.AppendEntriesRequest) error {
	return n.trans.AppendEntries(raft.ServerID(n.b.id), n.b.addr, q, &raft.AppendEntriesResponse{})
}

func TestWhichRepliesAreAcknowledgements(t *testing.T) {
	for _, c := range []struct {
		name         string
		reply        reaction
		acknowledges bool
		matches      bool // the follower has the entries
	}{
		{"accepted", reaction{}, true, true},
		{"the logs differ", reaction{refuses: true}, true, false},
		{"the follower is in a later term", reaction{refuses: true, term: 3}, false, false},
		{"an error", reaction{fails: true}, false, false},
	} {
		for way, send := range leaderRequests {
			runNode(t, c.name+", "+way, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
				c.reply.delay = 900 * ms // longer than a heartbeat may take
				n.b.react(entriesRequest, c.reply)
				n.b.react(snapshotRequest, c.reply)
				expect(t, "the request fails", send(n) != nil, c.reply.fails)
				expect(t, "acknowledged", n.AckedWithin(n.b.id, 901*ms), c.acknowledges)
				expect(t, "acknowledged later than it was sent", n.AckedWithin(n.b.id, 899*ms), false)
				var want LogMatch
				if c.matches && way != "snapshot" {
					want = LogMatch{term: 2, Index: 7, Committed: 4}
				}
				expect(t, "the follower's log", n.LogOf(n.b.id, 2), want)
			})
		}
	}
}

// A transfer waits until the successor has the whole log.
func TestAFollowersLogIsKnownOnlyForItsLatestTerm(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.must(n.sendEntries(entriesUpTo7()))
		n.must(n.sendEntries(&raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 3, PrevLogTerm: 2, LeaderCommitIndex: 2}))
		expect(t, "after a late reply", n.LogOf(n.b.id, 2), LogMatch{term: 2, Index: 7, Committed: 4})
		expect(t, "in the next term", n.LogOf(n.b.id, 3), LogMatch{})

		n.must(n.sendEntries(&raft.AppendEntriesRequest{Term: 3, PrevLogEntry: 5, PrevLogTerm: 2, LeaderCommitIndex: 3}))
		n.must(n.sendEntries(entriesUpTo7()))
		expect(t, "after a late reply of the term before", n.LogOf(n.b.id, 3), LogMatch{term: 3, Index: 5, Committed: 3})
	})
}

func TestAFormerLeaderKnowsItsSuccessor(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		check := func(when string, term uint64, wantID string, wantTerm uint64) {
			t.Helper()
			id, newest := n.LeaderAfter(term)
			expect(t, when+": leader", id, wantID)
			expect(t, when+": newest term", newest, wantTerm)
		}
		n.follow(n.b, 3)
		expect(t, "term 2 has a successor", n.HasSuccessor(2), true)
		expect(t, "term 3 has a successor", n.HasSuccessor(3), false)
		check("after term 3", 3, "", 3)
		n.sleepUntil(1100)
		check("between two requests", 2, n.b.id, 3)
		n.sleepUntil(1300)
		check("after a long silence", 2, "", 3)
	})
}
