package election

import (
	"testing"
	"time"
)

// One acknowledgement would give the other node a lease beside this holder.
func TestANodeInFallbackAcknowledgesNothing(t *testing.T) {
	for name, request := range map[string]func(p *scriptedPeer) error{
		"heartbeat":  func(p *scriptedPeer) error { return p.sendHeartbeat(2) },
		"entries":    func(p *scriptedPeer) error { return p.sendEntries(2, 3) },
		"snapshot":   func(p *scriptedPeer) error { return p.sendSnapshot(2, 3) },
		"TimeoutNow": (*scriptedPeer).sendTimeoutNow,
	} {
		runNode(t, name, nodeSetup{peers: 1, passive: true}, func(t *testing.T, n *testNode) {
			n.enterFallback()
			expect(t, "the request fails", request(n.b) != nil, true)
			expect(t, "time of the failure", n.now(), 0)
			n.sleepUntil(1)
			expect(t, "term", n.raft.CurrentTerm(), 1)

			expect(t, "leaving succeeds", n.SetFallback(false), true)
			n.b.trans.CloseStreams()
			expect(t, "error after fallback", request(n.b), nil)
		})
	}
}

func TestWhatAPairsNodeKnowsAboutTheLeader(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		type evidence struct{ mayHaveLease, leaderHeard bool }
		check := func(when string, want evidence) {
			t.Helper()
			s := n.StatusOf(n.b.id)
			expect(t, when, evidence{s.MayHaveLease, s.LeaderHeard}, want)
		}
		check("before any leader", evidence{})
		n.follow(n.b, 2)
		expect(t, "term that the leader has led", n.StatusOf(n.b.id).LedTerm, 2)
		expect(t, "term that a follower has led", n.StatusOf(n.c.id).LedTerm, 0)
		n.sleepUntil(105)
		check("during the lease", evidence{mayHaveLease: true, leaderHeard: true})
		expect(t, "fallback during the lease", n.SetFallback(true), false)
		n.sleepUntil(399)
		check("after the lease", evidence{leaderHeard: true})
		n.enterFallback()
		check("in fallback", evidence{})
		n.SetFallback(false)
		n.sleepUntil(401)
		check("after two timeouts", evidence{})
	})
}

// A request that outlived its candidate, or its fallback, would make a later holder release for nothing.
func TestACandidatesNeedForAVoteExpires(t *testing.T) {
	withNode(t, nodeSetup{peers: 1, passive: true}, func(t *testing.T, n *testNode) {
		n.enterFallback()
		n.b.ask(pollRequest, 2, logEnd{1, 2})
		expect(t, "needed after the request", n.StatusOf(n.b.id).NeedsVote, true)
		time.Sleep(401 * ms)
		expect(t, "needed two timeouts later", n.StatusOf(n.b.id).NeedsVote, false)

		n.b.ask(pollRequest, 2, logEnd{1, 2})
		n.SetFallback(false)
		expect(t, "needed after fallback", n.StatusOf(n.b.id).NeedsVote, false)
	})
}

func TestAPeersAbstentionCountsForHalfItsLength(t *testing.T) {
	withNode(t, nodeSetup{peers: 1, passive: true}, func(t *testing.T, n *testNode) {
		expect(t, "without a promise", n.StatusOf(n.b.id).Abstains, false)
		n.UpdatePeer(n.b.id, func(p *Peer) { p.Abstention = Abstention{Asked: time.Now(), Length: time.Second} })
		n.sleepUntil(499)
		expect(t, "in the first half", n.StatusOf(n.b.id).Abstains, true)
		n.sleepUntil(500)
		expect(t, "in the second half", n.StatusOf(n.b.id).Abstains, false)
	})
}
