package election

import "time"

// await waits as long as look, which is called with mu held, says: it looks again when the time is
// over that it gave, and when the rule may have opened early. It reports whether the wait was over
// in time, and before this node ends.
func (e *Elector) await(down <-chan struct{}, most time.Duration, look func() time.Duration) bool {
	for start := time.Now(); ; {
		e.mu.Lock()
		wait, wake := look(), e.voteRuleChanged
		e.mu.Unlock()
		if wait <= 0 {
			return true
		}
		if time.Since(start) >= most {
			return false
		}
		timer := time.NewTimer(min(wait, most))
		select {
		case <-timer.C:
		case <-wake:
		case <-down:
			timer.Stop()
			return false
		}
		timer.Stop()
	}
}

// awaitVoteAllowed waits until a vote may leave this node, and reports whether it may. It gives up
// when the request is so old that it could depose a later leader.
func (e *Elector) awaitVoteAllowed(down <-chan struct{}) bool {
	return e.await(down, 2*e.Timeout(), func() time.Duration {
		wait := time.Until(e.State.voteAllowedAt())
		if wait > 0 {
			e.DelayedVotes.Add(1)
		}
		return wait
	})
}

// confirmVote reports whether a vote that raft has granted may still leave this node.
func (e *Elector) confirmVote() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.State.recordVote(time.Now()) {
		e.DroppedVotes.Add(1)
		return false
	}
	return true
}

// onVoteRefused notes that raft refused a vote: as a rule an entry has arrived here since
// the yes, and it is for this node to stand now.
func (e *Elector) onVoteRefused() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.clearPromise()
	e.WakeLoop()
}

// signalVoteRule lets everybody who waits look at the rule again. Called with mu held.
func (e *Elector) signalVoteRule() {
	close(e.voteRuleChanged)
	e.voteRuleChanged = make(chan struct{})
	e.WakeLoop()
}
