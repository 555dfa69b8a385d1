package election

import "time"

// SetFallback enters or leaves fallback (holding without a quorum), and reports whether it
// succeeded.
func (e *Elector) SetFallback(on bool) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if on {
		return e.State.enterFallback(time.Now())
	}
	if e.State.inFallback {
		e.State.leaveFallback()
		e.voteWantedAt = time.Time{}
		e.signalVoteRule()
	}
	return true
}

// InFallback reports whether this node is in fallback: it holds the addresses without a quorum, or has
// not finished releasing them.
func (e *Elector) InFallback() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.inFallback
}

// awaitFallbackEnd waits for this node to leave fallback so that it can vote for a candidate, and
// reports whether it has. It waits only if the candidate's log (term, index) is newer than this node's.
// Other candidates are refused at once, so that this node can stand for election instead.
func (e *Elector) awaitFallbackEnd(term, index uint64, down <-chan struct{}) bool {
	if !e.InFallback() {
		return true
	}
	r := e.Raft.Load()
	if r == nil {
		return false
	}
	if mine, last := lastLogEntry(r); last > term || (last == term && mine >= index) {
		return false
	}
	// Both nodes must be able to store a vote, or this node would release the address for an election
	// that cannot end.
	if !e.PairCanVote() {
		return false
	}
	return e.await(down, 2*e.Timeout(), func() time.Duration {
		if !e.State.inFallback {
			return 0
		}
		e.voteWantedAt = time.Now()
		return 2 * e.Timeout()
	})
}

// enterFallback starts holding without a quorum, and reports whether that is allowed. From then on
// this node helps no other node to lead: it sends no vote, no yes to a poll and no acknowledgement.
// Fallback is refused during the startup silence, while another node may have a lease, while this node
// abstains, and shortly after a vote, which may have completed a quorum.
func (s *State) enterFallback(now time.Time) bool {
	switch {
	case s.inFallback:
		return true
	case now.Before(s.startedAt.Add(s.startupSilence)), s.otherMayHaveLease(now), now.Before(s.abstainsUntil),
		!s.lastVote.IsZero() && now.Before(s.lastVote.Add(2*s.HB)):
		return false
	}
	s.inFallback = true
	return true
}

// leaveFallback ends fallback: this node has released the address or has a regular lease.
func (s *State) leaveFallback() { s.inFallback = false }
