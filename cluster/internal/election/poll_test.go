package election

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// In each case the first peer was the leader, so that the node polls at 200.
func TestAPollNeedsAMajority(t *testing.T) {
	yes, no, fails := reaction{}, reaction{refuses: true}, reaction{fails: true}
	after := func(millis time.Duration) reaction { return reaction{delay: millis * ms} }
	for _, c := range []struct {
		name    string
		replies []reaction // of each peer
		stands  int        // when the node asks for votes
		cutOff  bool
	}{
		{"the other follower agrees", []reaction{noReply, yes}, 200, false},
		{"it agrees late", []reaction{noReply, after(100)}, 300, false},
		{"it agrees after a pause of the network", []reaction{noReply, after(160)}, 360, true},
		{"it refuses", []reaction{noReply, no}, never, false},
		{"it refuses, and the leader agrees", []reaction{after(10), no}, 210, false},
		{"it refuses, and the leader agrees too late", []reaction{after(30), no}, never, false},
		{"the leader refuses, and the follower agrees late", []reaction{no, after(100)}, 300, false},
		{"both refuse", []reaction{no, no}, never, false},
		{"both fail", []reaction{fails, fails}, never, true},
		{"nobody replies", []reaction{noReply, noReply}, never, true},
		{"the partner in a pair agrees", []reaction{yes}, 200, false},
		{"the partner in a pair is silent", []reaction{noReply}, never, true},
		{"one of four agrees", []reaction{noReply, yes, no, no}, never, false},
		{"two of four agree", []reaction{noReply, yes, no, after(50)}, 250, false},
	} {
		runNode(t, c.name, nodeSetup{peers: len(c.replies)}, func(t *testing.T, n *testNode) {
			n.everyPeer(voteRequest, noReply)
			for i, r := range c.replies {
				n.peers[i].react(pollRequest, r)
			}
			n.follow(n.b, 2)
			n.sleepUntil(400)
			expect(t, "time of the vote request", n.b.first(voteRequest), c.stands)
			expect(t, "cut off", n.ReunionWith(n.b.id, time.Second).CutOff, c.cutOff)
		})
	}
}

func TestAFailedPollIsRepeatedSoonButOneAtATime(t *testing.T) {
	for _, c := range []struct {
		name     string
		leader   reaction
		follower reaction
		want     int // time of the second poll
	}{
		{"refused", reaction{refuses: true}, reaction{refuses: true}, 220},
		{"refused, and the leader is silent", noReply, reaction{refuses: true}, 240},
		{"unanswered", noReply, noReply, 620},
	} {
		runNode(t, c.name, nodeSetup{}, func(t *testing.T, n *testNode) {
			n.everyPeer(voteRequest, noReply)
			n.b.react(pollRequest, c.leader)
			n.c.react(pollRequest, c.follower)
			n.follow(n.b, 2)
			n.sleepUntil(201)
			n.c.react(pollRequest, reaction{})
			n.sleepUntil(700)
			expect(t, "polls", n.c.count(pollRequest, 0), 2)
			expect(t, "time of the vote request", n.c.first(voteRequest), c.want)
		})
	}
}

func TestAPollDescribesItsSender(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.SetRank(Rank{Priority: 7})
		n.must(n.b.sendEntries(2, 5))
		n.sleepUntil(150)
		n.enterFallback()
		n.sleepUntil(200)
		want := Poll{From: n.id, Rank: Rank{Priority: 7}, LastIndex: 5, LastTerm: 2, Holds: true}
		expect(t, "poll", n.c.requests(pollRequest)[0].request.(Poll), want)
	})
}

// In each case the node polls at 200, the case happens at 210, and the majority's yes arrives at 230.
func TestAnOutdatedPollStartsNoElection(t *testing.T) {
	for _, c := range []struct {
		name string
		do   func(n *testNode)
		term uint64 // the node's term afterwards
	}{
		{"nothing happens", func(*testNode) {}, 3},
		{"the leader is heard", func(n *testNode) { n.follow(n.b, 2) }, 2},
		{"the disk gets stuck", func(n *testNode) { n.disk.stuck.Store(true) }, 2},
		{"a peer campaigns", func(n *testNode) { n.RecordPace(n.c.id, Pace{Campaigns: true}, n.time(500)) }, 2},
		{"TimeoutNow has won an election", func(n *testNode) {
			n.everyPeer(entriesRequest, noReply)
			n.must(n.b.sendTimeoutNow())
		}, 3},
		{"raft stores a vote for another", func(n *testNode) {
			n.disk.voteSync.Store(int64(30 * ms))
			go n.c.ask(voteRequest, 3, logEnd{1, 1})
		}, 3},
		{"a vote was refused", func(n *testNode) { n.c.ask(voteRequest, 2, logEnd{}) }, 3},
	} {
		runNode(t, c.name, nodeSetup{}, func(t *testing.T, n *testNode) {
			n.everyPeer(pollRequest, reaction{delay: 30 * ms})
			n.follow(n.b, 2)
			n.sleepUntil(210)
			c.do(n)
			n.sleepUntil(245)
			expect(t, "term", n.raft.CurrentTerm(), c.term)
		})
	}
}

func TestAPollDoesNotReplaceTheReasonOfATransfer(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.everyPeer(pollRequest, reaction{delay: 30 * ms})
		n.everyPeer(voteRequest, noReply)
		n.follow(n.b, 2)
		n.sleepUntil(210)
		n.must(n.b.sendTimeoutNow())
		n.sleepUntil(245)
		expect(t, "reason", n.LeadershipReason(3), ChangeTransfer)
	})
}

func TestOfTwoPollingNodesOneGivesWay(t *testing.T) {
	for _, c := range []struct {
		name string
		poll Poll
		want bool
	}{
		{"the other has a better rank", Poll{From: "z", Rank: Rank{Priority: 1}}, true},
		{"the other has a worse rank", Poll{From: "0", Rank: Rank{Priority: -1}}, false},
		{"the other has a lower id", Poll{From: "0"}, true},
		{"the other has a higher id", Poll{From: "z"}, false},
		{"the other is a witness", Poll{From: "0", Rank: Rank{Witness: true, Priority: 1}}, false},
		{"the other holds the addresses in fallback", Poll{From: "z", Holds: true}, true},
	} {
		runNode(t, c.name, nodeSetup{}, func(t *testing.T, n *testNode) {
			n.everyPeer(pollRequest, reaction{delay: 30 * ms})
			n.sleepUntil(210)
			c.poll.LastTerm = 1
			c.poll.LastIndex = 1
			expect(t, "the other goes first", c.poll.Holds || n.Outranks(c.poll.From, c.poll.Rank), c.want)
			expect(t, "yes", n.AnswerPoll(c.poll, nil), c.want)
			n.sleepUntil(235)
			expect(t, "the node leads", n.raft.State() == raft.Leader, !c.want)
		})
	}
}

// The new leader waits for the last holder only if that node may be alive.
func TestReunionAfterASilence(t *testing.T) {
	for _, c := range []struct {
		name   string
		poll   reaction // of the old leader
		answer int      // send time of the last report that the old leader has answered
		want   bool
	}{
		{"the old leader is dead", reaction{fails: true}, 0, false},
		{"it replies to the poll", reaction{refuses: true}, 0, true},
		{"it answered before the timeout", noReply, 199, false},
		{"it answered after the timeout", noReply, 201, true},
	} {
		runNode(t, c.name, nodeSetup{}, func(t *testing.T, n *testNode) {
			n.b.react(pollRequest, c.poll)
			n.b.react(entriesRequest, noReply)
			n.follow(n.b, 2)
			n.sleepUntil(210)
			n.UpdatePeer(n.b.id, func(p *Peer) { p.AnsweredAt = n.time(c.answer) })
			expect(t, "reunion", n.ReunionWith(n.b.id, time.Second), Reunion{Answered: c.want})
		})
	}
}

func TestBeingCutOffCountsOnlyForTheLatestSilence(t *testing.T) {
	withNode(t, nodeSetup{}, func(t *testing.T, n *testNode) {
		n.everyPeer(pollRequest, reaction{fails: true})
		n.follow(n.b, 2)
		n.sleepUntil(310)
		expect(t, "a short silence", n.ReunionWith(n.b.id, time.Second).CutOff, true)
		expect(t, "a silence that is too long", n.ReunionWith(n.b.id, 300*ms).CutOff, false)
		n.follow(n.b, 2)
		expect(t, "after the leader was heard", n.ReunionWith(n.b.id, time.Second).CutOff, false)
	})
}
