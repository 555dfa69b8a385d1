package election

import "time"

// await blocks until remaining, which is called with mu held, returns no more time to wait. It
// calls remaining again when that time has passed or voteRuleChanged fires. It returns false if
// most has elapsed or down is closed.
func (e *Elector) await(down <-chan struct{}, most time.Duration, remaining func() time.Duration) bool {
	for start := time.Now(); ; {
		e.mu.Lock()
		wait, wake := remaining(), e.voteRuleChanged.Next()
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

// awaitVoteAllowed waits until this node may vote, and reports whether it may. It gives up when the
// request is so old that it could depose a later leader.
func (e *Elector) awaitVoteAllowed(down <-chan struct{}) bool {
	return e.await(down, 2*e.Timeout(), func() time.Duration {
		wait := time.Until(e.State.voteAllowedAt())
		if wait > 0 {
			e.DelayedVotes.Add(1)
		}
		return wait
	})
}

// confirmVote reports whether a vote that raft has granted may still be sent.
func (e *Elector) confirmVote() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if !e.State.recordVote(time.Now()) {
		e.DroppedVotes.Add(1)
		return false
	}
	return true
}

// onVoteRefused records that raft refused a vote. Usually this node has received a log entry since
// it said yes to the poll, so it should now run itself.
func (e *Elector) onVoteRefused() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.State.clearPromise()
	e.WakeLoop()
}

// signalVoteRule makes all waiters re-evaluate the vote rule. It is called with mu held.
func (e *Elector) signalVoteRule() {
	e.voteRuleChanged.Send()
	e.WakeLoop()
}
