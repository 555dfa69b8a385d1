package election

import (
	"cmp"
	"context"
	"time"

	"pen/cluster/internal/transport"
)

// Release says that a leader has let the address go, or is about to.
type Release struct {
	Term      uint64 `json:"term"`
	Successor string `json:"heir,omitempty"`
	Why       string `json:"why,omitempty"` // of the transfer, for people

	From string `json:"-"` // who has said so; empty: this node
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
