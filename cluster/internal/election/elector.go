// Package election decides when a leader counts as dead, who may vote, how long a lease lasts
// and who should have the addresses; and it keeps raft to that, on both sides of what it sends.
//
// The rules are in vote_rule.go, where State.voteAllowedAt is when a vote may leave this node and
// State.nextPollTime when the silence of the leader is long enough to stand, and in lease_rule.go, where
// State.renewLease is how long the lease lasts. Elector gives them time and a lock. Who should have
// the addresses is in preference.go and capacity.go; raft_transport.go and raft_incoming.go keep
// raft to the rules.
package election

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/internal/ticks"
)

// Elector finds out that the leader is gone, asks the others and makes raft
// stand; and it keeps votes and the lease to the rules.
type Elector struct {
	id       string
	rank     Rank
	hb       atomic.Int64  // see Timeout
	raftHB   time.Duration // that of raft's timers, which stay as they are
	log      *slog.Logger
	Raft     atomic.Pointer[raft.Raft] // nil until raft is there
	SendPoll func(ctx context.Context, id string, q Poll) (bool, error)
	// StartElection makes raft a candidate.
	StartElection func()
	// DiskStuck tells that raft here waits for its disk: it can neither vote nor
	// lead. Nil: never.
	DiskStuck func() bool

	mu              sync.Mutex
	State           *State
	peers           map[string]Peer // of the others
	voteRuleChanged chan struct{}   // closed and replaced when the rule may have opened early
	leaseChanged    chan struct{}   // closed and replaced when the lease came, went, or is being transferred
	wasValid        bool            // whether leaseChanged last told of a lease
	wakeup          chan struct{}   // ends a wait of Run
	LeaseRenewed    chan<- struct{} // the lease has moved on; may be nil
	announcedEnd    time.Time       // its end when that was said last
	expiryTimer     *time.Timer     // nudges when the lease ends, or the leader has been silent for HB
	candidacy       candidacy       // of the last time that this node stood, and of the next
	voteWantedAt    time.Time       // when another last needed the vote of this node, which holds without a quorum

	votesInRaft atomic.Int32 // requests for a vote or a pre-vote that raft here is deciding on

	DelayedVotes, DroppedVotes atomic.Int64 // votes that had to wait, votes that did not leave
}

// New makes an elector that is silent for so long at first.
func New(id string, r Rank, hb, quiet time.Duration, log *slog.Logger) *Elector {
	e := &Elector{
		id: id, rank: r, log: log, raftHB: hb,
		State: newState(time.Now(), hb, quiet),
		peers: map[string]Peer{}, voteRuleChanged: make(chan struct{}), leaseChanged: make(chan struct{}), wakeup: make(chan struct{}, 1),
	}
	e.hb.Store(int64(hb))
	e.expiryTimer = time.AfterFunc(hb, e.WakeLoop)
	return e
}

// RecordPeer notes what a peer said about itself.
func (e *Elector) RecordPeer(h transport.Hello) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.meetProcess(h.Node.String(), h.Boot)
	if h.Heartbeat > 0 {
		e.State.recordHello(time.Now(), h.Node.String(), h.Boot, h.Heartbeat)
	}
	e.recordStart(h)
}

// onLeaderContact notes a sign of life of a leader, which is that process, and reports whether it may be acknowledged.
func (e *Elector) onLeaderContact(from string, process ident.ID, term uint64) bool {
	var current uint64
	if r := e.Raft.Load(); r != nil {
		current = r.CurrentTerm()
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.meetProcess(from, process)
	ok := e.State.onLeaderContact(time.Now(), from, term, current)
	e.expiryTimer.Reset(time.Until(e.State.silenceStart.Add(e.Timeout())))
	return ok
}

// recordMatch notes what a follower has confirmed.
func (e *Elector) recordMatch(id string, q *raft.AppendEntriesRequest) {
	m := LogMatch{q.Term, q.PrevLogEntry, q.LeaderCommitIndex}
	if n := len(q.Entries); n > 0 {
		m.Index = q.Entries[n-1].Index
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	p := e.peers[id]
	if was := p.log; m.term == was.term {
		m.Index, m.Committed = max(m.Index, was.Index), max(m.Committed, was.Committed)
	} else if m.term < was.term {
		return
	}
	p.log = m
	e.peers[id] = p
}

// LogOf tells how far a follower has the log of that term, and how far it knows what was
// committed.
func (e *Elector) LogOf(id string, term uint64) LogMatch {
	e.mu.Lock()
	defer e.mu.Unlock()
	if m := e.peers[id].log; m.term == term {
		return m
	}
	return LogMatch{}
}

// onPeerDeath notes that the process of a peer is gone.
func (e *Elector) onPeerDeath(id string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.onLeaderDeath(id)
	e.signalVoteRule()
}

// WakeLoop makes Run look now.
func (e *Elector) WakeLoop() {
	select {
	case e.wakeup <- struct{}{}:
	default:
	}
}

// Run looks for silence and acts on it until ctx ends.
func (e *Elector) Run(ctx context.Context) {
	var asking sync.WaitGroup
	defer asking.Wait()
	timer := time.NewTimer(0)
	defer timer.Stop()
	defer e.expiryTimer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-e.wakeup:
		}
		wait, ask := e.check()
		if ask {
			asking.Go(func() { e.poll(ctx) })
		}
		timer.Reset(wait)
	}
}

// check reports whether it is time to ask, and when to look again.
func (e *Elector) check() (wait time.Duration, ask bool) {
	r := e.Raft.Load()
	if r == nil {
		return e.Timeout() / 10, false
	}
	state, all := r.State(), Voters(r)
	e.mu.Lock()
	defer e.mu.Unlock()
	now := time.Now()
	switch l := e.renewLease(r); {
	case state == raft.Leader:
		e.State.restartTimer(now)
		if l.Valid { // expiryTimer tells of its end
			return ticks.Until(5 * e.Timeout()), false
		}
		return e.Timeout() / 20, false
	case e.State.polling, state != raft.Follower:
		return e.Timeout() / 20, false
	case e.DiskStuck != nil && e.DiskStuck():
		return e.Timeout() / 10, false
	}
	before, votes := 0, false
	for _, id := range all {
		switch {
		case id == e.id:
			votes = true
		case id == e.State.leader && e.State.leaderTerm > 0:
		case e.outranksLocked(id, e.peers[id].rank):
			before++
		}
	}
	if !votes {
		return e.Timeout() / 10, false
	}
	if silent := e.State.silenceStart.Add(e.Timeout()).Sub(now); silent > 0 {
		e.expiryTimer.Reset(silent)
		return ticks.Until(5 * e.Timeout()), false
	}
	if wait = e.State.nextPollTime(before).Sub(now); wait > 0 {
		return min(wait, e.Timeout()), false
	}
	e.State.beginPoll()
	return e.Timeout() / 20, true
}
