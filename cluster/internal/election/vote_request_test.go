package election

import (
	"fmt"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

var candidateRequests = []requestKind{pollRequest, preVoteRequest, voteRequest}

// In each case b leads term 2, and has sent the entries up to index 3 at 0. The case begins at 10, and
// then c asks for term 3.
func TestWhenANodeHelpsACandidate(t *testing.T) {
	same, longer := logEnd{2, 3}, logEnd{2, 4}
	nothing := func(*testNode) {}
	inFallback := func(n *testNode) {
		n.sleepUntil(300)
		n.enterFallback()
	}
	leavesFallbackWhenAsked := func(n *testNode) {
		inFallback(n)
		n.schedule(350, func() { n.SetFallback(!n.StatusOf(n.c.id).NeedsVote) })
	}
	for _, c := range []struct {
		name   string
		do     func(n *testNode)
		log    logEnd // the candidate's
		agrees bool
		at     int // time of the reply
	}{
		{"the leader is silent", nothing, same, true, 200},
		{"the candidate's log is longer", nothing, longer, true, 200},
		{"the candidate's log is shorter, but of a later term", nothing, logEnd{3, 2}, true, 200},
		{"the candidate's log is shorter", nothing, logEnd{2, 2}, false, 200},
		{"the candidate's log is longer, but of an earlier term", nothing, logEnd{1, 9}, false, 200},
		{"a heartbeat arrives", func(n *testNode) { n.schedule(100, func() { n.b.sendHeartbeat(2) }) }, same, true, 300},
		{"a snapshot has arrived", func(n *testNode) { n.must(n.b.sendSnapshot(2, 3)) }, same, true, 210},
		{"the leader goes on", func(n *testNode) {
			for at := 100; at <= 700; at += 150 {
				n.schedule(at, func() { n.b.sendHeartbeat(2) })
			}
		}, same, false, 450},
		{"the leader releases", func(n *testNode) {
			n.schedule(50, func() { n.OnRelease(Release{Term: 2, From: n.b.id}, false) })
		}, same, true, 50},
		{"the leader's port closes", func(n *testNode) { n.schedule(50, func() { n.OnPortClosed(n.b.hello) }) }, same, true, 106},
		{"the node stays in fallback", inFallback, longer, false, 700},
		{"the node leaves fallback for a longer log", leavesFallbackWhenAsked, longer, true, 350},
		{"the node leaves fallback for a later term", leavesFallbackWhenAsked, logEnd{3, 2}, true, 350},
		{"fallback does not end for an equal log", leavesFallbackWhenAsked, same, false, 300},
		{"fallback does not end for an earlier term", leavesFallbackWhenAsked, logEnd{1, 9}, false, 300},
		{"fallback does not end while a disk cannot store a vote", func(n *testNode) {
			n.PairCanVote = func() bool { return false }
			leavesFallbackWhenAsked(n)
		}, longer, false, 300},
	} {
		for _, kind := range candidateRequests {
			runNode(t, fmt.Sprint(c.name, ", ", kind), nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
				n.must(n.b.sendEntries(2, 3))
				n.sleepUntil(10)
				c.do(n)
				expect(t, "the node agrees", n.c.ask(kind, 3, c.log), c.agrees)
				expect(t, "time of the reply", n.now(), c.at)
				if !c.agrees && (c.at > 200 || kind != voteRequest) {
					expect(t, "term", n.raft.CurrentTerm(), 2)
				}
			})
		}
	}
}

func TestANodeEncouragesNoSecondElection(t *testing.T) {
	for name, do := range map[string]func(n *testNode){
		"a peer campaigns":  func(n *testNode) { n.RecordPace(n.b.id, Pace{Campaigns: true}, n.time(500)) },
		"the disk is stuck": func(n *testNode) { n.disk.stuck.Store(true) },
		"the node leads without a lease": func(n *testNode) {
			n.everyPeer(entriesRequest, noReply)
			n.stand()
		},
	} {
		for _, kind := range []requestKind{pollRequest, preVoteRequest} {
			runNode(t, fmt.Sprint(name, ", ", kind), nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
				do(n)
				expect(t, "the node agrees", n.c.ask(kind, 3, logEnd{2, 9}), false)
			})
		}
	}
}

// Raft refuses each of these, since it remembers a leader. The node overrules only that reason.
func TestAPreVoteDespiteASilentLeader(t *testing.T) {
	for _, c := range []struct {
		name     string
		learners []int
		term     uint64
		want     bool
	}{
		{"for the next term", nil, 4, true},
		{"for the node's term", nil, 3, true},
		{"for a past term", nil, 2, false},
		{"for a learner", []int{2}, 4, false},
	} {
		runNode(t, c.name, nodeSetup{passive: true, learners: c.learners}, func(t *testing.T, n *testNode) {
			n.follow(n.b, 3)
			expect(t, "granted", n.c.ask(preVoteRequest, c.term, logEnd{1, 1}), c.want)
		})
	}
}

// While raft's main loop stores entries, a request waits in front of it, and a heartbeat overtakes it.
func TestAHeartbeatThatOvertakesARequestWithholdsTheVote(t *testing.T) {
	for _, kind := range []requestKind{preVoteRequest, voteRequest} {
		runNode(t, string(kind), nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.follow(n.b, 2)
			n.disk.logSync.Store(int64(300 * ms))
			go n.b.sendEntries(2, 2)
			n.schedule(250, func() { expect(t, "error of the heartbeat", n.b.sendHeartbeat(2), nil) })
			n.sleepUntil(210)
			expect(t, "granted", n.c.ask(kind, 3, logEnd{2, 2}), false)
			expect(t, "time of the reply", n.now(), 300)
			expect(t, "counted as a delayed vote", n.DelayedVotes.Load(), 0)
			expect(t, "counted as a dropped vote", n.DroppedVotes.Load() == 1, kind == voteRequest)
		})
	}
}

func TestAVoterGivesTheCandidateTimeToWin(t *testing.T) {
	for _, c := range []struct {
		name string
		log  logEnd // in the vote request, which follows a yes to the candidate's poll at 210
		want int    // time of the node's own poll
	}{
		{"the vote is granted", logEnd{1, 1}, 435},
		{"the vote is refused", logEnd{}, 220},
	} {
		runNode(t, c.name, nodeSetup{}, func(t *testing.T, n *testNode) {
			n.c.setPriority(1) // the node's own poll is due at 215
			n.sleepUntil(210)
			expect(t, "yes to the poll", n.c.ask(pollRequest, 2, logEnd{1, 1}), true)
			n.sleepUntil(220)
			n.c.ask(voteRequest, 2, c.log)
			n.sleepUntil(500)
			expect(t, "time of the poll", n.b.first(pollRequest), c.want)
		})
	}
}

func TestACandidateGrantsNoPreVoteAgainstItself(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.everyPeer(voteRequest, noReply)
		n.sleepUntil(210)
		expect(t, "granted as the election begins", n.c.ask(preVoteRequest, 3, logEnd{1, 1}), false)
		n.sleepUntil(250)
		expect(t, "granted later", n.c.ask(preVoteRequest, 3, logEnd{1, 1}), true)
	})
}

// In each case the node is a candidate in term 2, and asks b for a pre-vote for term 3.
func TestWhenAGrantedPreVoteCounts(t *testing.T) {
	grantTo := func(p *scriptedPeer, priority int32) {
		p.setPriority(priority)
		expect(p.node.t, "the rival's pre-vote", p.ask(preVoteRequest, 3, logEnd{1, 1}), true)
	}
	for _, c := range []struct {
		name     string
		reply    reaction
		do       func(n *testNode)
		counts   bool
		requests int
	}{
		{"it is granted", reaction{}, func(*testNode) {}, true, 1},
		{"it is refused", reaction{refuses: true, delay: 30 * ms}, func(*testNode) {}, false, 1},
		{"the reply is an error", reaction{fails: true, delay: 60 * ms}, func(*testNode) {}, false, 1},
		{"it is granted late, and again", reaction{delay: 30 * ms}, func(*testNode) {}, true, 2},
		{"it is granted late, and then refused", reaction{delay: 30 * ms}, func(n *testNode) {
			n.schedule(10, func() { n.b.react(preVoteRequest, reaction{refuses: true}) })
		}, false, 2},
		{"a better rival has the node's pre-vote", reaction{}, func(n *testNode) { grantTo(n.c, 1) }, false, 1},
		{"a worse rival has the node's pre-vote", reaction{}, func(n *testNode) { grantTo(n.c, -1) }, true, 1},
		{"a peer campaigns", reaction{}, func(n *testNode) { n.RecordPace(n.c.id, Pace{Campaigns: true}, n.time(500)) }, false, 1},
		{"the node has voted for another meanwhile", reaction{delay: 30 * ms}, func(n *testNode) {
			n.schedule(10, func() { n.c.ask(voteRequest, 3, logEnd{1, 1}) })
		}, false, 1},
		{"the node has won term 2 meanwhile", reaction{}, func(n *testNode) {
			n.everyPeer(entriesRequest, noReply)
			n.sleepUntil(100)
		}, false, 1},
		{"the node stands for a later term already", reaction{}, func(n *testNode) {
			n.c.ask(voteRequest, 3, logEnd{})
			n.stand()
		}, false, 1},
		{"the disk is stuck", reaction{}, func(n *testNode) { n.disk.stuck.Store(true) }, false, 0},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.everyPeer(voteRequest, reaction{delay: 100 * ms})
			n.stand()
			n.b.react(preVoteRequest, c.reply)
			c.do(n)
			granted, _ := n.askFor(preVoteRequest, n.b, 3)
			expect(t, "the pre-vote counts", granted, c.counts)
			expect(t, "requests", n.b.count(preVoteRequest, 0), c.requests)
		})
	}
}

func TestAPreVoteForTheCurrentTermDoesNotCount(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.standInVain()
		granted, err := n.askFor(preVoteRequest, n.b, 2)
		n.must(err)
		expect(t, "the pre-vote counts", granted, false)
	})
}

// A candidate votes for itself, so its requests obey the vote rule.
func TestACandidateAsksOnlyWhenItMayVote(t *testing.T) {
	for silence, want := range map[time.Duration]int{300 * ms: 300, time.Second: never} {
		for _, kind := range []requestKind{preVoteRequest, voteRequest} {
			runNode(t, fmt.Sprint(kind, " after ", silence), nodeSetup{passive: true, silence: silence}, func(t *testing.T, n *testNode) {
				_, err := n.askFor(kind, n.b, 2)
				expect(t, "the request fails", err != nil, want == never)
				expect(t, "time of the request", n.b.first(kind), want)
				expect(t, "counted as a delayed vote", n.DelayedVotes.Load() > 0, true)
			})
		}
	}
}

// askFor sends a peer a request for a vote or pre-vote, as raft would.
func (n *testNode) askFor(kind requestKind, p *scriptedPeer, term uint64) (granted bool, err error) {
	if kind == preVoteRequest {
		var reply raft.RequestPreVoteResponse
		err = n.trans.RequestPreVote(raft.ServerID(p.id), p.addr, &raft.RequestPreVoteRequest{Term: term}, &reply)
		return reply.Granted, err
	}
	var reply raft.RequestVoteResponse
	err = n.trans.RequestVote(raft.ServerID(p.id), p.addr, &raft.RequestVoteRequest{Term: term}, &reply)
	return reply.Granted, err
}
