package election

import "time"

const rankDelay = 15 * time.Millisecond // between one rank and the next

// PromiseTime is how long a yes binds.
const PromiseTime = 40 * time.Millisecond

// State is what one life of a node remembers of leaders, and what follows from
// it: when the node may let a vote out, when it asks to be leader, and how long
// its own lease lasts. DESIGN.md has the proof.
//
// It is pure: no clock, no lock, no I/O. Nodes are named by their ids; the empty
// id is nobody.
type State struct {
	HB             time.Duration // the heartbeat timeout: what this voter promises
	startedAt      time.Time
	startupSilence time.Duration // how long this voter says nothing after its birth

	// What was heard of the leader: noted before raft sees it, as raft may
	// acknowledge it at once.
	lastContact time.Time
	leaderTerm  uint64
	leader      string
	silentUntil time.Time // what was promised to it, see promiseTo
	leaseUntil  time.Time // no lease that this voter has helped to lasts longer

	releasedTerm uint64    // the highest term that is known to be released
	mayFollow    bool      // this node may follow the released leader at once
	deadTerm     uint64    // the highest term whose leader's process is known to be gone
	silenceStart time.Time // silence begins here: a poll is due HB and rankDelay later

	polling       bool
	pollAfter     time.Time // after a no
	promisedTo    string    // the last yes that was given
	promisedUntil time.Time
	preVotes      preVotes

	lastVote   time.Time // when a vote or a yes last left this node
	inFallback bool      // this node holds without a quorum, see enterFallback

	change      uint64                    // of the own timeout
	ownTimeouts knownTimeouts             // all of this process
	confirmed   map[string]*knownTimeouts // what others know of that, who have confirmed some

	timeouts map[string]time.Duration // heartbeat timeouts of the others
	told     map[string]peerTimeout   // and how they are known
	acks     map[string]ack
	ownLease Lease

	// The controls of the simulation break rules on purpose; nobody else.
	TestLease      time.Duration // of the lease, instead of half the timeout
	TestNoVoteRule bool          // no voter's rule
	TestFullLease  bool          // the lease lasts for the whole timeout
	TestForgetful  bool          // the voter keeps to its present timeout alone
}

func newState(now time.Time, hb, quiet time.Duration) *State {
	return &State{
		HB: hb, startedAt: now, startupSilence: quiet, silenceStart: now,
		change: 1, ownTimeouts: knownTimeouts{least: hb, greatest: hb}, confirmed: map[string]*knownTimeouts{},
		timeouts: map[string]time.Duration{}, told: map[string]peerTimeout{}, acks: map[string]ack{},
	}
}

// maxLease is the longest lease that this voter can have helped to, when it has promised that, and a margin
// for what clocks may differ.
func (e *State) maxLease(promise time.Duration) time.Duration {
	return e.leaseOf(promise) + promise/40 + time.Millisecond
}

// onLeaderContact notes a sign of life of a leader, and reports whether raft may answer it: not
// while this node holds without a quorum. One of an older term than raft's can not be acknowledged
// any more, so it does not count.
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
	if term <= e.releasedTerm && e.mayFollow {
		return true // it may not have fallen silent yet, but nothing is held in that term any more
	}
	e.silenceStart = now
	return true
}

// enterFallback begins to hold without a quorum, and reports whether it could. From now on nothing
// of this node helps another to lead: no vote, no yes, no acknowledgement. It is refused while
// another may have a lease, and when a vote has just left: then there may be a quorum.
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

// leaveFallback ends it: this node has let go, or has a lease of its own.
func (e *State) leaveFallback() { e.inFallback = false }

// voteAllowedAt is when this node may let a vote out, its own included.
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

// onRelease notes that the leader of a term has let the address go. Unless it has
// named another successor, this node may follow at once.
func (e *State) onRelease(now time.Time, term uint64, successor, self string) {
	if term <= e.releasedTerm {
		return
	}
	e.releasedTerm = term
	e.mayFollow = successor == "" || successor == self
	if e.leaderTerm <= term && e.mayFollow {
		e.silenceStart = earlier(e.silenceStart, now.Add(-e.HB))
	}
}

// onLeaderDeath notes that the process of the leader of that term is gone.
func (e *State) onLeaderDeath(from string) {
	if from != e.leader || e.leaderTerm == 0 || e.deadTerm >= e.leaderTerm {
		return
	}
	e.deadTerm = e.leaderTerm
	e.silenceStart = earlier(e.silenceStart, e.leaseUntil.Add(-e.HB))
}

// nextPollTime is when this node should ask the others to let it stand, with so many
// nodes before it in rank.
func (e *State) nextPollTime(before int) time.Time {
	at := e.silenceStart.Add(e.HB + time.Duration(before)*rankDelay)
	return later(later(at, e.voteAllowedAt()), later(e.promisedUntil, e.pollAfter))
}

// beginPoll begins a question to the others.
func (e *State) beginPoll() { e.polling = true }

// endPoll ends it and reports whether to stand now.
func (e *State) endPoll(now time.Time, yes bool) bool {
	e.polling = false
	// The silence is looked at again: the leader may have spoken meanwhile.
	earliest := later(later(e.silenceStart.Add(e.HB), e.voteAllowedAt()), e.promisedUntil)
	if yes && !now.Before(earliest) && e.preVotes.stand(now, false) {
		e.silenceStart = now
		return true
	}
	// A wait, not a promise: two nodes that take it for one refuse each other
	// until raft's own timer ends it.
	e.pollAfter = now.Add(PromiseTime / 2)
	return false
}

// answerPoll reports whether this voter says yes to a poll, and notes the promise. Better tells
// that this node comes before the one that asks.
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

// recordVote reports whether a vote may leave, and notes that it does.
func (e *State) recordVote(now time.Time) bool {
	if e.inFallback || now.Before(e.voteAllowedAt()) {
		return false
	}
	e.lastVote = now
	e.restartTimer(now)
	return true
}

// clearPromise ends the last yes: nothing came of it.
func (e *State) clearPromise() {
	e.promisedTo, e.promisedUntil, e.preVotes.grantedUntil = "", time.Time{}, time.Time{}
}

// restartTimer begins the silence anew: a vote was granted, or this node leads.
func (e *State) restartTimer(now time.Time) { e.silenceStart = now }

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
