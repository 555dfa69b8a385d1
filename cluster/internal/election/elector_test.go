package election

import (
	"testing"
	"time"
)

// In each case b leads term 2, and is last heard at 50. The case begins at 60.
func TestWhenAndWhyAFollowerTakesOver(t *testing.T) {
	release := func(n *testNode, successor, why string) {
		n.OnRelease(Release{Term: 2, From: n.b.id, Successor: successor, Why: why}, false)
	}
	for _, c := range []struct {
		name   string
		setup  nodeSetup
		do     func(n *testNode)
		at     int // when the node asks for votes
		slack  int // how much later it may do so
		reason string
	}{
		{name: "the leader is silent", do: func(*testNode) {}, at: 250, reason: ChangeTimeout},
		{name: "the leader is heard again", at: 440, reason: ChangeTimeout, do: func(n *testNode) {
			n.sleepUntil(240)
			n.follow(n.b, 2)
		}},
		{name: "a deposed leader is heard", at: 250, reason: ChangeTimeout, do: func(n *testNode) { n.c.sendHeartbeat(1) }},
		{name: "another voter has a better rank", at: 265, reason: ChangeTimeout, do: func(n *testNode) { n.c.setPriority(1) }},
		{name: "only the silent leader has a better rank", at: 250, reason: ChangeTimeout, do: func(n *testNode) { n.b.setPriority(1) }},
		{name: "a reload gives the node the best rank", at: 250, reason: ChangeTimeout, do: func(n *testNode) {
			n.c.setPriority(1)
			n.SetRank(Rank{Priority: 2})
		}},
		{name: "a reload lengthens the timeout", at: 550, reason: ChangeTimeout, do: func(n *testNode) { n.SetTimeout(500 * ms) }},
		{name: "the leader's port is closed", at: 156, reason: ChangeDead, do: func(n *testNode) { n.OnPortClosed(n.b.hello) }},
		{name: "a follower's port is closed", at: 250, reason: ChangeTimeout, do: func(n *testNode) { n.OnPortClosed(n.c.hello) }},
		{name: "the leader releases", at: 60, reason: ChangeReleased, do: func(n *testNode) { release(n, "", "") }},
		{name: "the leader's guard releases", at: 60, reason: ChangeGuard, do: func(n *testNode) {
			n.OnRelease(Release{Term: 2, From: n.b.id}, true)
		}},
		{name: "the leader transfers", at: 60, reason: "transfer: drained", do: func(n *testNode) { release(n, n.id, "transfer: drained") }},
		{name: "the leader transfers without a reason", at: 60, reason: ChangeTransfer, do: func(n *testNode) { release(n, n.id, "") }},
		{name: "the named successor does not stand", at: 250, reason: ChangeReleased, do: func(n *testNode) { release(n, n.c.id, "transfer") }},
		{name: "the guard repeats a release to another", at: 250, reason: ChangeReleased, do: func(n *testNode) {
			release(n, n.c.id, "transfer")
			n.OnRelease(Release{Term: 2, From: n.b.id}, true)
		}},
		{name: "an earlier term was transferred", at: 250, reason: ChangeTimeout, do: func(n *testNode) {
			n.OnRelease(Release{Term: 1, From: n.c.id, Successor: n.id}, false)
		}},
		{name: "an earlier term was released by a guard", at: 250, reason: ChangeTimeout, do: func(n *testNode) {
			n.OnRelease(Release{Term: 1, From: n.c.id}, true)
		}},
		{name: "a release follows an earlier transfer", at: 60, reason: ChangeReleased, do: func(n *testNode) {
			n.OnRelease(Release{Term: 1, From: n.c.id, Successor: n.id}, false)
			release(n, "", "")
		}},
		{name: "a leader that was not heard yet releases", at: 60, reason: ChangeReleased, do: func(n *testNode) {
			n.OnRelease(Release{Term: 3, From: n.c.id}, false)
		}},
		{name: "the leader sends TimeoutNow", at: 250, reason: ChangeTransfer, do: func(n *testNode) { n.must(n.b.sendTimeoutNow()) }},
		{name: "the startup silence lasts", setup: nodeSetup{silence: 500 * ms}, do: func(*testNode) {}, at: 500, reason: ChangeTimeout},
		{name: "the disk is stuck until 500", at: 500, slack: 20, reason: ChangeTimeout, do: func(n *testNode) {
			n.disk.stuck.Store(true)
			n.sleepUntil(500)
			expect(n.t, "polls with a stuck disk", n.c.count(pollRequest, 0), 0)
			n.disk.stuck.Store(false)
		}},
		{name: "a peer campaigns until 500", at: 500, slack: 20, reason: ChangeTimeout, do: func(n *testNode) {
			n.RecordPace(n.c.id, Pace{Campaigns: true}, n.time(500))
			n.sleepUntil(499)
			expect(n.t, "polls during the campaign", n.c.count(pollRequest, 0), 0)
		}},
		{name: "a peer campaigns and exits", at: 250, reason: ChangeTimeout, do: func(n *testNode) {
			n.RecordPace(n.c.id, Pace{Campaigns: true}, n.time(500))
			n.OnPortClosed(n.c.hello)
		}},
	} {
		runNode(t, c.name, c.setup, func(t *testing.T, n *testNode) {
			n.everyPeer(voteRequest, noReply)
			n.sleepUntil(50)
			n.follow(n.b, 2)
			n.sleepUntil(60)
			c.do(n)
			n.sleepUntil(c.at + c.slack)
			expectBetween(t, "time of the vote request", n.c.first(voteRequest), c.at, c.at+c.slack)
			expect(t, "reason", n.LeadershipReason(3), c.reason)
		})
	}
}

func TestTheFirstElectionGoesByRank(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.everyPeer(voteRequest, noReply)
		n.b.setPriority(1)
		n.c.setPriority(1)
		n.sleepUntil(300)
		expect(t, "time of the vote request", n.c.first(voteRequest), 230)
		expect(t, "reason", n.LeadershipReason(2), ChangeStart)
	})
}

func TestOnlyAFollowerWithAVotePolls(t *testing.T) {
	for _, c := range []struct {
		name  string
		setup nodeSetup
		do    func(n *testNode)
	}{
		{"a learner", nodeSetup{learners: []int{0}}, func(*testNode) {}},
		{"a candidate", nodeSetup{}, (*testNode).standInVain},
		{"a leader", nodeSetup{raftTimeout: shippedRaftTimeout}, (*testNode).stand},
	} {
		runNode(t, c.name, c.setup, func(t *testing.T, n *testNode) {
			c.do(n)
			n.sleepUntil(1100)
			expect(t, "polls", n.c.count(pollRequest, 0), 0)
		})
	}
}

// A node that has just lost the leadership must give its successor a whole timeout to be heard.
func TestADeposedLeaderWaitsBeforeItPolls(t *testing.T) {
	for name, heartbeats := range map[string]reaction{"with a lease": {}, "without a lease": noReply} {
		runNode(t, name, nodeSetup{raftTimeout: time.Second}, func(t *testing.T, n *testNode) {
			n.everyPeer(heartbeatRequest, heartbeats)
			n.stand()
			n.sleepUntil(700)
			n.everyPeer(entriesRequest, reaction{term: 3, refuses: true})
			n.raft.Apply(nil, 0)
			n.sleepUntil(1100)
			expectBetween(t, "time of the poll", n.c.first(pollRequest), 860, 900)
		})
	}
}

func TestAReasonAppliesOnlyToItsOwnElection(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		expect(t, "before any candidacy", n.LeadershipReason(1), ChangeRaftTimer)
		n.everyPeer(voteRequest, reaction{refuses: true})
		n.follow(n.b, 2)
		n.OnRelease(Release{Term: 2, From: n.b.id, Successor: n.id, Why: "transfer: drained"}, false)
		n.must(n.b.sendTimeoutNow())
		n.sleepUntil(300)
		n.must(n.b.sendTimeoutNow()) // a candidate ignores it
		expect(t, "the term before", n.LeadershipReason(2), ChangeRaftTimer)
		expect(t, "a prompt retry", n.LeadershipReason(4), "transfer: drained")
		n.sleepUntil(401)
		expect(t, "a slow election", n.LeadershipReason(3), "transfer: drained")
		expect(t, "a later election", n.LeadershipReason(4), ChangeRaftTimer)
	})
}

// Raft takes requests, and the cluster asks questions, before raft's constructor has returned.
func TestAnElectorWithoutRaftAgreesToNothing(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.Raft.Store(nil)
		n.must(n.b.sendEntries(2, 2))
		n.must(n.b.sendHeartbeat(2))
		n.sleepUntil(300)
		expect(t, "polls", n.c.count(pollRequest, 0), 0)
		expect(t, "lease", n.Lease(), Lease{})
		expect(t, "yes to a poll", n.c.ask(pollRequest, 3, logEnd{2, 2}), false)
		expect(t, "pre-vote", n.c.ask(preVoteRequest, 3, logEnd{2, 2}), false)
		n.enterFallback()
		expect(t, "yes to a poll in fallback", n.c.ask(pollRequest, 3, logEnd{2, 3}), false)
		n.SetFallback(false)
		n.must(n.b.sendTimeoutNow())
		n.sleepUntil(301)
		expect(t, "lease after an election", n.Lease(), Lease{})
	})
}
