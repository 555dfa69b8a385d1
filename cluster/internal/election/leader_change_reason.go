package election

import (
	"cmp"
	"time"

	"github.com/hashicorp/raft"
)

// candidacy records why this node became a candidate.
type candidacy struct {
	transferReason string // the reason in the last release message, if it named this node as successor
	byGuard        bool   // the last release message came from a leader's guard process
	reason         string
	afterTerm      uint64 // the current term when this node became a candidate
	at             time.Time
}

// candidacyReason returns the reason for a candidacy that starts now. It is called with mu held.
func (e *Elector) candidacyReason() string {
	s := e.State
	switch {
	case s.leaderTerm == 0:
		return ChangeStart
	case s.releasedTerm >= s.leaderTerm && e.candidacy.transferReason != "":
		return e.candidacy.transferReason
	case s.releasedTerm >= s.leaderTerm && e.candidacy.byGuard:
		return ChangeGuard
	case s.releasedTerm >= s.leaderTerm:
		return ChangeReleased
	case s.deadTerm >= s.leaderTerm:
		return ChangeDead
	}
	return ChangeTimeout
}

// recordCandidacy notes that this node becomes a candidate. after is the current term, and the
// candidacy is for the next one. It is called with mu held.
func (e *Elector) recordCandidacy(after uint64) {
	e.candidacy.reason, e.candidacy.afterTerm, e.candidacy.at = e.candidacyReason(), after, time.Now()
}

// onTransferRequest records that the leader has asked this node to take over (TimeoutNow).
func (e *Elector) onTransferRequest() {
	r := e.Raft.Load()
	if r == nil || r.State() != raft.Follower { // only a follower begins a new candidacy
		return
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	e.recordCandidacy(r.CurrentTerm())
	e.candidacy.reason = cmp.Or(e.candidacy.transferReason, ChangeTransfer)
}

// LeadershipReason is why this node leads in that term.
func (e *Elector) LeadershipReason(term uint64) string {
	e.mu.Lock()
	defer e.mu.Unlock()
	c := e.candidacy
	// The recorded reason applies to the term for which this node became a candidate, however long the
	// election took. It applies to a later term only within two heartbeat timeouts of the candidacy,
	// since that term's election then counts as a retry.
	if c.reason == "" || term <= c.afterTerm || (term > c.afterTerm+1 && time.Since(c.at) > 2*e.Timeout()) {
		return ChangeRaftTimer
	}
	return c.reason
}
