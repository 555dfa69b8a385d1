package election

import (
	"time"

	"github.com/hashicorp/raft"
)

// preVotes keeps a poll and raft's own pre-vote, or two pre-votes, from making two candidates
// in one term. Raft's pre-vote binds nobody: it counts on random timers to keep candidates apart.
// But requests that a partition or the vote rule has held back all arrive in the same moment.
//
// A yes to a poll does not hold up a pre-vote: a node that polls for ever without a majority
// would put raft's timers out of work.
type preVotes struct {
	grantedTo    string    // who was granted the last one
	grantedUntil time.Time // this node does not stand against it before
	standsUntil  time.Time // this node has begun to stand, and grants none before
}

// grant reports whether a pre-vote may leave this node, and notes it.
func (p *preVotes) grant(now time.Time, to string) bool {
	if now.Before(p.standsUntil) {
		return false
	}
	p.grantedTo, p.grantedUntil = to, now.Add(PromiseTime)
	return true
}

// stand reports whether this node may stand now, and notes it. Of two that have granted each
// other a pre-vote one has to go on: that one has precedence.
func (p *preVotes) stand(now time.Time, hasPrecedence bool) bool {
	if now.Before(p.grantedUntil) && !hasPrecedence {
		return false
	}
	p.standsUntil = now.Add(PromiseTime)
	return true
}

// confirmPreVote reports whether a pre-vote that raft has granted may leave this node.
func (e *Elector) confirmPreVote(to string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.State.preVotes.grant(time.Now(), to)
}

// isCandidateFor reports whether raft still collects pre-votes for that term.
func (e *Elector) isCandidateFor(term uint64) bool {
	r := e.Raft.Load()
	return r != nil && r.State() == raft.Candidate && r.CurrentTerm() < term
}

// acceptPreVote reports whether raft may count a pre-vote that this node was granted.
func (e *Elector) acceptPreVote() bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	rival := e.State.preVotes.grantedTo
	return e.State.preVotes.stand(time.Now(), !e.outranksLocked(rival, e.peers[rival].rank))
}
