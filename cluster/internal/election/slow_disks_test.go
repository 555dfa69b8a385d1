package election

import (
	"testing"
	"time"
)

func TestWhichDisksCountAsSlow(t *testing.T) {
	for _, c := range []struct {
		name     string
		own      time.Duration
		stuck    bool
		peer     time.Duration
		reported time.Duration // in this node's Pace
		slowest  time.Duration
	}{
		{"all are fast", 24 * ms, false, 0, 0, 0},
		{"the own is slow", 26 * ms, false, 0, 26 * ms, 26 * ms},
		{"the own is stuck", time.Second, true, 0, 0, 0},
		{"a peer's is slower", 50 * ms, false, 300 * ms, 50 * ms, 300 * ms},
		{"a peer reports an absurd time", 0, false, time.Hour, 0, 2 * time.Second},
	} {
		e := newElector()
		e.SyncTime = func() time.Duration { return c.own }
		e.DiskStuck = func() bool { return c.stuck }
		e.RecordPace("b", Pace{SyncTime: c.peer}, time.Now().Add(time.Hour))
		e.RecordPace("silent", Pace{SyncTime: time.Second}, time.Now().Add(-ms))
		expect(t, c.name+": report", e.Pace(), Pace{SyncTime: c.reported})
		expect(t, c.name+": slowest sync", e.SlowestSync(), c.slowest)
	}
}

// Raft's own timer would end each of these elections after at most 600 ms.
func TestAnElectionOnSlowDisksIsWonAtTheFirstAttempt(t *testing.T) {
	for name, polls := range map[string]reaction{"after a poll": {}, "after raft's pre-vote": {refuses: true}} {
		runNode(t, name, nodeSetup{raftTimeout: shippedRaftTimeout}, func(t *testing.T, n *testNode) {
			n.disk.reportedSync.Store(int64(400 * ms))
			n.everyPeer(pollRequest, polls)
			n.everyPeer(voteRequest, reaction{delay: 1500 * ms})
			n.sleepUntil(1400)
			expect(t, "the report says that the node campaigns", n.Pace().Campaigns, true)
			expect(t, "reports so far", n.announced.Load(), 1)

			n.awaitSignal("a lease", n.WatchLease())
			time.Sleep(20 * ms)
			expect(t, "term of the lease", n.Lease().Term, 2)
			expect(t, "the report says that the leader campaigns", n.Pace().Campaigns, false)
			expect(t, "reports", n.announced.Load(), 2)
			expect(t, "raft's election timeout afterwards", n.raft.ReloadableConfig().ElectionTimeout, shippedRaftTimeout)
			expect(t, "raft's heartbeat timeout afterwards", n.raft.ReloadableConfig().HeartbeatTimeout, shippedRaftTimeout)
		})
	}
}

// Raft's timer is set before the candidate writes, and is overdue afterwards. Raft would then choose at
// random between that timer and its new settings, so the test has several rounds.
func TestRaftsTimerIsSuspendedBeforeTheCandidateWrites(t *testing.T) {
	for range 10 {
		withNode(t, nodeSetup{raftTimeout: shippedRaftTimeout}, func(t *testing.T, n *testNode) {
			n.disk.reportedSync.Store(int64(700 * ms))
			n.disk.voteSync.Store(int64(700 * ms))
			n.everyPeer(pollRequest, reaction{refuses: true})
			n.everyPeer(voteRequest, reaction{delay: 100 * ms})
			n.awaitSignal("a lease", n.WatchLease())
			expect(t, "term of the lease", n.Lease().Term, 2)
		})
	}
}

// The candidate is silent while it writes, so the others must learn of its campaign before that.
func TestACampaignBeginsBeforeTheFirstWrite(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		n.disk.reportedSync.Store(int64(100 * ms))
		n.disk.termSync.Store(int64(100 * ms))
		n.everyPeer(voteRequest, noReply)
		n.stand()
		expect(t, "the node campaigns at once", n.Pace().Campaigns, true)
		expect(t, "reports", n.announced.Load(), 1)
		n.sleepUntil(500)
		expect(t, "the node campaigns after five syncs", n.Pace().Campaigns, false)
	})
}

// While a node campaigns, no other stands. In each case the campaign for term 2 begins at 0, and may last
// until 500.
func TestACampaignEndsWhenItCannotBeWon(t *testing.T) {
	refuses, fails := reaction{refuses: true}, reaction{fails: true}
	for _, c := range []struct {
		name string
		b, c reaction // to the vote request
		do   func(n *testNode)
		want bool
	}{
		{"the votes are outstanding", noReply, noReply, func(*testNode) {}, true},
		{"one voter refuses", refuses, noReply, func(*testNode) {}, true},
		{"one refuses, and one fails", refuses, fails, func(*testNode) {}, false},
		{"a request of an earlier term fails", refuses, noReply, func(n *testNode) { n.askFor(voteRequest, n.b, 1) }, true},
		{"the time is up", noReply, noReply, func(n *testNode) { n.sleepUntil(500) }, false},
		{"the disk gets stuck", noReply, noReply, func(n *testNode) { n.disk.stuck.Store(true) }, false},
		{"another node leads", noReply, noReply, func(n *testNode) { n.follow(n.b, 3) }, false},
		{"raft begins the next election", noReply, noReply, func(n *testNode) { n.askFor(preVoteRequest, n.b, 3) }, false},
		{"a pre-vote request of this election is late", noReply, noReply, func(n *testNode) { n.askFor(preVoteRequest, n.b, 2) }, true},
	} {
		runNode(t, c.name, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
			n.RecordPace(n.b.id, Pace{SyncTime: 100 * ms}, n.time(1000))
			n.b.react(voteRequest, c.b)
			n.c.react(voteRequest, c.c)
			n.stand()
			c.do(n)
			expect(t, "the node campaigns", n.AnyCampaigns(), c.want)
		})
	}
}

func TestACampaignNeedsSeveralVotesAmongFive(t *testing.T) {
	withNode(t, nodeSetup{peers: 4, passive: true}, func(t *testing.T, n *testNode) {
		n.disk.reportedSync.Store(int64(100 * ms))
		n.everyPeer(voteRequest, reaction{refuses: true})
		n.b.react(voteRequest, reaction{})
		n.c.react(voteRequest, noReply)
		n.stand()
		expect(t, "the node campaigns for the last vote", n.AnyCampaigns(), true)
	})
}

// Raft's timer stays suspended only for as long as the campaign lasts.
func TestAFailedElectionIsRepeatedByRaftsTimer(t *testing.T) {
	for _, c := range []struct {
		name     string
		syncTime time.Duration
		ends     int // the end of the campaign
	}{
		{"fast disks", 0, 200},
		{"slow disks", 200 * ms, 1200},
	} {
		runNode(t, c.name, nodeSetup{raftTimeout: shippedRaftTimeout}, func(t *testing.T, n *testNode) {
			n.disk.reportedSync.Store(int64(c.syncTime))
			n.everyPeer(voteRequest, noReply)
			n.sleepUntil(c.ends + 610)
			expectBetween(t, "time of the next attempt", n.b.first(preVoteRequest), c.ends+300, c.ends+610)
		})
	}
}
