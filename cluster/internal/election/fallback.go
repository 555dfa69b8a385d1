package election

import "time"

// SetFallback begins or ends to hold without a quorum, and reports whether it is so now.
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

// InFallback reports whether this node holds without a quorum.
func (e *Elector) InFallback() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.inFallback
}

// awaitFallbackEnd waits, for a node that needs this one's vote, until this node does not hold
// alone, and reports whether that is so. Only one that knows more can lead instead of this node;
// the others hear no at once, for this node to stand.
func (e *Elector) awaitFallbackEnd(term, index uint64, down <-chan struct{}) bool {
	if !e.InFallback() {
		return true
	}
	r := e.Raft.Load()
	if r == nil {
		return false
	}
	if mine, last := lastLogEntry(r); last > term || last == term && mine >= index {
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
