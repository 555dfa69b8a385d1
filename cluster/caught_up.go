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
func (n *raftNode) catchUpLoop(ctx context.Context) {
	for again := time.After(0); ; {
		select {
		case <-n.newTerm:
		case <-again:
		case <-ctx.Done():
			return
		}
		if again = nil; n.core.raft.State() == raft.Leader && !n.catchUp(ctx) {
			again = time.After(n.HeartbeatTimeout() / 4)
		}
	}
}

// catchUp makes a new leader apply the entries of earlier terms, and reports the resulting index to
// the other nodes. It returns false if it has to be retried.
func (n *raftNode) catchUp(ctx context.Context) bool {
	term := n.core.raft.CurrentTerm()
	if own := n.leaders.load().own; own.Applied > 0 || own.Term != term {
		return true
	}
	if n.core.await(ctx, n.core.raft.Barrier(time.Second)) != nil || n.core.raft.State() != raft.Leader {
		return false
	}
	n.leaders.update(func(l *leaders) {
		if l.own.Term == term {
			l.own.Applied = max(n.replica.fsm.applied.Load(), 1)
		}
	})
	n.replica.setCaughtUp()
	n.announce()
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
