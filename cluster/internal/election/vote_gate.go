package election

import (
	"cmp"
	"context"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/transport"
)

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

// AwaitRelease waits until the address of that term is free: this node said so,
// or its lease has run out.
func (e *Elector) AwaitRelease(ctx context.Context, term uint64, until time.Time) error {
	free := e.await(ctx.Done(), time.Hour, func() time.Duration {
		if e.State.releasedTerm >= term {
			return 0
		}
		return time.Until(until)
	})
	if free {
		return nil
	}
	return ctx.Err()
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

// OnRelease notes that a leader has let the address go: this node or another. The
// reason is for people; a guard has none. Nobody can say it for another.
func (e *Elector) OnRelease(w Release, guard bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if w.From != "" && w.Term == e.State.leaderTerm && w.From != e.State.leader {
		e.log.Warn("release ignored: its sender does not hold the address", "member", w.From, "holder", e.State.leader, "term", w.Term)
		return
	}
	if w.Term > e.State.releasedTerm {
		e.candidacy.byGuard, e.candidacy.transferReason = guard, ""
		if w.Successor == e.id {
			e.candidacy.transferReason = cmp.Or(transport.ReasonText(w.Why), ChangeTransfer)
		}
	}
	e.State.onRelease(time.Now(), w.Term, w.Successor, e.id)
	e.signalVoteRule()
}

// signalVoteRule lets everybody who waits look at the rule again. Called with mu held.
func (e *Elector) signalVoteRule() {
	close(e.voteRuleChanged)
	e.voteRuleChanged = make(chan struct{})
	e.WakeLoop()
}

// AnswerPoll reports whether this node would vote for the one that asks. Like a vote
// the answer is held back until the rule is open.
func (e *Elector) AnswerPoll(q Poll, down <-chan struct{}) bool {
	r := e.Raft.Load()
	if r == nil || !e.awaitFallbackEnd(q.LastTerm, q.LastIndex, down) || !e.awaitVoteAllowed(down) || r.State() == raft.Leader || e.DiskStuck != nil && e.DiskStuck() {
		return false
	}
	index, term := lastLogEntry(r)
	if term > q.LastTerm || term == q.LastTerm && index > q.LastIndex {
		return false
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.answerPoll(time.Now(), q.From, !q.Holds && !e.outranksLocked(q.From, q.Rank))
}

// Release says that a leader has let the address go, or is about to.
type Release struct {
	Term      uint64 `json:"term"`
	Successor string `json:"heir,omitempty"`
	Why       string `json:"why,omitempty"` // of the transfer, for people

	From string `json:"-"` // who has said so; empty: this node
}
