package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// CaughtUp returns a channel that is closed when this node has applied everything that was
// committed when this process joined or rejoined the cluster. Until then, even after Joined, View
// may be stale: log entries after the snapshot are applied only once a leader confirms that they
// are committed.
func (n *Node) CaughtUp() <-chan struct{} { return n.replica.caughtUp }

// catchUpLoop runs catchUp at the start of each term that this node leads, without delay: the
// holder serves no clients until it is done.
func (w *leaderWatch) catchUpLoop(ctx context.Context, c *raftCore) {
	for again := time.After(0); ; {
		select {
		case <-w.newTerm:
		case <-again:
		case <-ctx.Done():
			return
		}
		if again = nil; c.raft.State() == raft.Leader && !w.catchUp(ctx, c) {
			again = time.After(w.timeout.get() / 4)
		}
	}
}

// catchUp makes a new leader apply the entries of earlier terms, and reports the resulting index to
// the other nodes. It returns false if it has to be retried.
func (w *leaderWatch) catchUp(ctx context.Context, c *raftCore) bool {
	term := c.raft.CurrentTerm()
	if own := w.record.load().own; own.Applied > 0 || own.Term != term {
		return true
	}
	if c.await(ctx, c.raft.Barrier(time.Second)) != nil || c.raft.State() != raft.Leader {
		return false
	}
	w.record.update(func(l *leaders) {
		if l.own.Term == term {
			l.own.Applied = max(w.replica.fsm.applied.Load(), 1)
		}
	})
	w.replica.setCaughtUp()
	w.core.announce()
	return true
}

// ApplyLag is how many entries are committed and not applied here.
func (n *Node) ApplyLag() uint64 {
	c := n.core.Load()
	if c == nil {
		return 0
	}
	committed, applied := c.raft.CommitIndex(), c.raft.AppliedIndex()
	return max(committed, applied) - applied
}
