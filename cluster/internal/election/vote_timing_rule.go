package election

import "time"

// PromiseTime is how long a yes to a poll or a pre-vote is binding.
const PromiseTime = 40 * time.Millisecond

// State is what a running node remembers about leaders, and the rules that follow from it: when the
// node may vote, when it starts a poll, and how long its own lease lasts. cluster/DESIGN.md has the
// proof.
//
// It is pure: no clock, no lock, no I/O. Nodes are named by their ids; the empty id means none.
type State struct {
	HB             time.Duration // this node's heartbeat timeout
	startedAt      time.Time
	startupSilence time.Duration // how long after startedAt this node does not vote

	// The last contact with the leader. It is recorded before raft sees the request, because raft
	// may acknowledge it at once.
	lastContact time.Time
	leaderTerm  uint64
	leader      string
	silentUntil time.Time // this node has promised not to vote before then, see promiseTo
	leaseUntil  time.Time // no lease based on this node's acknowledgements lasts longer

	releasedTerm uint64    // the highest term that is known to be released
	maySucceed   bool      // the release named no other successor: this node may run at once
	deadTerm     uint64    // the highest term whose leader's process is known to be gone
	silenceStart time.Time // start of the election timer: a poll is due HB plus the rank delay later

	polling       bool
	pollAfter     time.Time // earliest retry after a failed poll
	promisedTo    string    // the node whose poll last got a yes
	promisedUntil time.Time
	preVotes      preVotes

	lastVote   time.Time // when this node last granted a vote or said yes to a poll
	inFallback bool      // this node holds without a quorum, see enterFallback

	change      uint64        // Timing.Change of this node's timeout
	ownTimeouts knownTimeouts // range of all timeouts that this process has had

	peers    map[string]Peer // by node id
	ownLease Lease

	// Only the simulation's negative controls set these, to break the rules on purpose.
	TestLease      time.Duration // lease length, instead of half the timeout
	TestNoVoteRule bool          // disables the vote rule
	TestFullLease  bool          // the lease lasts for the whole timeout
	TestForgetful  bool          // the voter honours only its current timeout, not earlier promises
}

func newState(now time.Time, hb, quiet time.Duration) *State {
	return &State{
		HB: hb, startedAt: now, startupSilence: quiet, silenceStart: now,
		change: 1, ownTimeouts: knownTimeouts{least: hb, greatest: hb}, peers: map[string]Peer{},
	}
}

// updatePeer changes the record of a peer.
func (e *State) updatePeer(id string, change func(*Peer)) {
	p := e.peers[id]
	change(&p)
	e.peers[id] = p
}

// maxLease returns the longest lease that a leader can derive from an acknowledgement with the
// given promise, plus a margin for clock drift.
func (e *State) maxLease(promise time.Duration) time.Duration {
	return e.leaseLength(promise) + promise/40 + time.Millisecond
}

// onLeaderContact records a request from a leader and reports whether raft may answer it, which it
// may not during fallback. A request from a term older than raft's current one is not recorded,
// because raft will not acknowledge it.
func (e *State) onLeaderContact(now time.Time, from string, term, current uint64) bool {
	if e.inFallback {
		return false
	}
	if term < current {
		return true
	}
	if term > e.leaderTerm {
		e.clearPromise() // it has served its purpose
		e.silentUntil, e.leaseUntil = time.Time{}, time.Time{}
	}
	e.lastContact, e.leaderTerm, e.leader = now, term, from
	promise := e.promiseTo(from)
	e.silentUntil, e.leaseUntil = later(e.silentUntil, now.Add(promise)), later(e.leaseUntil, now.Add(e.maxLease(promise)))
	if term <= e.releasedTerm && e.maySucceed {
		return true // the old leader may still be sending, but it holds nothing in that term
	}
	e.silenceStart = now
	return true
}

// enterFallback starts holding without a quorum, and reports whether that is allowed. From then on
// this node helps no other to lead: it sends no vote, no yes to a poll and no acknowledgement.
// Fallback is refused while another node may have a lease, and shortly after a vote, which may have
// completed a quorum.
func (e *State) enterFallback(now time.Time) bool {
	switch {
	case e.inFallback:
		return true
	case now.Before(e.startedAt.Add(e.startupSilence)), e.otherMayHaveLease(now),
		!e.lastVote.IsZero() && now.Before(e.lastVote.Add(2*e.HB)):
		return false
	}
	e.inFallback = true
	return true
}

// otherMayHaveLease reports whether another may have a lease.
func (e *State) otherMayHaveLease(now time.Time) bool {
	return e.leaderTerm > e.releasedTerm && now.Before(e.leaseUntil)
}

// leaveFallback ends fallback: this node has released the address or has a regular lease.
func (e *State) leaveFallback() { e.inFallback = false }

// voteAllowedAt returns the earliest time at which this node may vote, including for itself.
func (e *State) voteAllowedAt() time.Time {
	at := e.startedAt.Add(e.startupSilence)
	if e.ownLease.Term > e.releasedTerm {
		at = later(at, e.ownLease.Until)
	}
	if e.releasedTerm < e.leaderTerm {
		silent := e.silentUntil
		if e.deadTerm >= e.leaderTerm {
			silent = earlier(silent, e.leaseUntil)
		}
		if e.TestForgetful {
			silent = e.lastContact.Add(e.HB)
		}
		at = later(at, silent)
	}
	if e.TestNoVoteRule {
		return e.startedAt
	}
	return at
}

// onRelease records that the leader of a term has released the address. Unless it named another
// successor, this node may start an election at once.
func (e *State) onRelease(now time.Time, term uint64, successor, self string) {
	if term <= e.releasedTerm {
		return
	}
	e.releasedTerm = term
	e.maySucceed = successor == "" || successor == self
	if e.leaderTerm <= term && e.maySucceed {
		e.silenceStart = earlier(e.silenceStart, now.Add(-e.HB))
	}
}

// answerPoll reports whether this voter says yes to a poll, and records the promise. better means
// that this node outranks the polling one.
func (e *State) answerPoll(now time.Time, to string, better bool) bool {
	switch {
	case e.inFallback, now.Before(e.voteAllowedAt()),
		e.promisedTo != to && now.Before(e.promisedUntil),
		e.polling && better:
		return false
	}
	e.promisedTo, e.promisedUntil, e.lastVote = to, now.Add(PromiseTime), now
	return true
}

// recordVote reports whether a vote may be sent, and if so records it.
func (e *State) recordVote(now time.Time) bool {
	if e.inFallback || now.Before(e.voteAllowedAt()) {
		return false
	}
	e.lastVote = now
	e.restartTimer(now)
	return true
}

// clearPromise cancels the last yes to a poll and the last pre-vote grant.
func (e *State) clearPromise() {
	e.promisedTo, e.promisedUntil, e.preVotes.grantedUntil = "", time.Time{}, time.Time{}
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

func earlier(a, b time.Time) time.Time {
	if b.Before(a) {
		return b
	}
	return a
}
