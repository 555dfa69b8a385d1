package election

import (
	"cmp"
	"context"
	"time"

	"pen/cluster/internal/transport"
)

// Release is the message that a leader has given up the address, or is about to.
type Release struct {
	Term      uint64 `json:"term"`
	Successor string `json:"heir,omitempty"`
	Why       string `json:"why,omitempty"` // the reason for the transfer, see TransferReason

	From string `json:"-"` // the sender; empty: this node
}

// OnRelease records that a leader, this node or another, has released the address. guard means that
// the message came from the leader's guard process, which gives no reason. A release of the current
// leader's term from any other node is ignored.
func (e *Elector) OnRelease(w Release, guard bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if w.From != "" && w.Term == e.State.leaderTerm && w.From != e.State.leader {
		e.log.Warn("release ignored: its sender does not hold the address", "member", w.From, "holder", e.State.leader, "term", w.Term)
		return
	}
	if w.Term > e.State.releasedTerm {
		e.candidacy.byGuard = guard
		e.candidacy.transferReason = ""
		if w.Successor == e.id {
			e.candidacy.transferReason = cmp.Or(transport.ReasonText(w.Why), ChangeTransfer)
		}
	}
	e.State.onRelease(time.Now(), w.Term, w.Successor, e.id)
	e.signalVoteRule()
}

// AwaitRelease waits until the given term is released, or the time until, at which this node's lease
// would have expired, has passed.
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

// onRelease records that the leader of a term has released the address. Unless it named another
// successor, this node may start an election at once.
func (s *State) onRelease(now time.Time, term uint64, successor, self string) {
	if term <= s.releasedTerm {
		return
	}
	s.releasedTerm = term
	s.maySucceed = successor == "" || successor == self
	if s.leaderTerm <= term && s.maySucceed {
		s.silenceStart = earlier(s.silenceStart, now.Add(-s.HB))
	}
}
