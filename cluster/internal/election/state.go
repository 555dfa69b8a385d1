package election

import "time"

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
	silentUntil time.Time // end of the promise to the leader not to vote (promiseTo); voteAllowedAt has the exceptions
	leaseUntil  time.Time // the latest possible end of a lease that rests on this node's acknowledgements

	releasedTerm uint64    // the highest term that is known to be released
	maySucceed   bool      // the leader's release message named no other successor: this node may stand for election at once
	deadTerm     uint64    // the highest term whose leader's process is known to be gone
	silenceStart time.Time // start of the election timer, from which nextPollTime counts

	polling       bool
	pollAfter     time.Time // earliest retry after a failed poll
	promisedTo    string    // the last node to whose poll this node said yes
	promisedUntil time.Time
	preVotes      preVotes

	lastVote      time.Time // when this node last granted a vote or said yes to a poll
	inFallback    bool      // this node holds the addresses without a quorum, see enterFallback
	abstainsUntil time.Time // the end of this node's promise not to enter fallback, see abstain

	change      uint64        // grows with each change of this node's heartbeat timeout; reported as Timing.Change
	ownTimeouts knownTimeouts // range of all heartbeat timeouts that this process has had

	peers    map[string]Peer // by node id
	ownLease Lease

	// Only tests set the following fields, to stretch or break the rules on purpose.
	TestLease      time.Duration // lease length, instead of half the heartbeat timeout
	TestNoVoteRule bool          // the node may vote at any time, see voteAllowedAt
	TestFullLease  bool          // the lease lasts for the whole heartbeat timeout
	TestForgetful  bool          // the voter honours only its current heartbeat timeout, not earlier promises to the leader
}

func newState(now time.Time, hb, quiet time.Duration) *State {
	return &State{
		HB: hb, startedAt: now, startupSilence: quiet, silenceStart: now,
		change: 1, ownTimeouts: knownTimeouts{least: hb, greatest: hb}, peers: map[string]Peer{},
	}
}

// updatePeer changes the record of a peer.
func (s *State) updatePeer(id string, change func(*Peer)) {
	p := s.peers[id]
	change(&p)
	s.peers[id] = p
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
