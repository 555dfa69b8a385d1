package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"
)

// CaughtUp returns a channel that is closed when this node has applied everything
// that the cluster had committed when this process joined it or came back. Before
// that, also after Joined, View may be older: what is in the log and not in a
// snapshot is applied only when a leader says that it was committed.
func (n *Node) CaughtUp() <-chan struct{} { return n.caughtUp }

func (n *Node) isCaughtUp() bool {
	select {
	case <-n.caughtUp:
		return true
	default:
		return false
	}
}

// catchUpLoop does so in each term that this node leads: at once, as the holder
// serves nobody before.
func (n *raftNode) catchUpLoop(ctx context.Context) {
	for again := time.After(0); ; {
		select {
		case <-n.newTerm:
		case <-again:
		case <-ctx.Done():
			return
		}
		if again = nil; n.core.raft.State() == raft.Leader && !n.catchUp(ctx) {
			again = time.After(n.Heartbeat() / 4)
		}
	}
}

// catchUp lets a new leader apply what those before it have left, and tells the others how far
// that is. It reports whether that is done; if not, it has to be tried again.
func (n *raftNode) catchUp(ctx context.Context) bool {
	term := n.core.raft.CurrentTerm()
	n.mu.Lock()
	done := n.leaders.own.Applied > 0 || n.leaders.own.Term != term
	n.mu.Unlock()
	if done {
		return true
	}
	if n.core.await(ctx, n.core.raft.Barrier(time.Second)) != nil || n.core.raft.State() != raft.Leader {
		return false
	}
	n.mu.Lock()
	if n.leaders.own.Term == term {
		n.leaders.own.Applied = max(n.fsm.appliedIndex(), 1)
	}
	n.mu.Unlock()
	n.setCaughtUp()
	n.announce()
	return true
}

// onLeaderApplied notes how far a leader had got when it was heard.
func (n *Node) onLeaderApplied(entry uint64) {
	if n.isCaughtUp() {
		return
	}
	if ok, _ := n.fsm.isApplied(entry); ok || entry == 1 {
		n.setCaughtUp()
	}
}

func (n *Node) setCaughtUp() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.isCaughtUp() {
		close(n.caughtUp)
	}
}

// ApplyLag is how many entries are committed and not applied here.
func (n *Node) ApplyLag() uint64 {
	c := n.core.Load()
	if c == nil {
		return 0
	}
	agreed, applied := c.raft.CommitIndex(), c.raft.AppliedIndex()
	return max(agreed, applied) - applied
}
