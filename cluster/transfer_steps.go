package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
)

// transferWithRaft gives the leadership of this term, and with it the address, to another
// node, by raft's own transfer. Why is for people. Where raft waits for this node's disk it
// is transferWithoutRaft that does it.
func (n *raftNode) transferWithRaft(ctx context.Context, to, why string) error {
	term := n.core.raft.CurrentTerm()
	// A successor who lacks an entry that others have is not elected, and raft counts
	// what it has sent to it, not what has arrived there.
	n.core.blockProposals(true)
	defer n.core.blockProposals(false)
	if err := n.completeLog(ctx, to, term); err != nil {
		return err
	}
	w := transferRelease(term, to, why)
	if err := n.endLease(ctx, w); err != nil {
		// The others may have been told; the lease of this term is over anyway.
		n.standAgain(term)
		return err
	}
	// The others must know before they are asked to vote.
	select {
	case <-n.core.peers.broadcastRelease(w):
	case <-time.After(election.PromiseTime):
	}
	at, _ := n.addrOf(to)
	// Raft ends it after a while. It must not go on when this node has stood again.
	err := n.core.await(context.WithoutCancel(ctx), n.core.raft.LeadershipTransferToServer(raft.ServerID(to), raft.ServerAddress(at.String())))
	if err == nil || n.core.raft.State() != raft.Leader || n.core.raft.CurrentTerm() != term {
		// Raft says no more than that this node does not lead any more. Or the successor, who
		// was told, was quicker than raft.
		return n.awaitLeader(ctx, to, term)
	}
	n.standAgain(term)
	return err
}

// transferRelease is what the others hear of a transfer.
func transferRelease(term uint64, to, why string) election.Release {
	w := election.Release{Term: term, Successor: to, Why: election.ChangeTransfer}
	if why != "" {
		w.Why = election.ChangeTransfer + ": " + why
	}
	return w
}

// endLease ends the lease that a transfer is about, and waits until this node does not
// answer for the address any more, or the lease would have run out.
func (n *raftNode) endLease(ctx context.Context, w election.Release) error {
	n.setLastTransfer(w)
	until, ok := n.core.elector.BeginTransfer(w.Term)
	if !ok {
		return nil
	}
	n.signalChange()
	return n.core.elector.AwaitRelease(ctx, w.Term, until)
}

// completeLog lets everything that was proposed be committed, and waits until the successor
// has it. Nothing more is proposed meanwhile.
func (n *raftNode) completeLog(ctx context.Context, to string, term uint64) error {
	err := n.core.await(ctx, n.core.raft.Barrier(time.Second))
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return errNotLeading
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, raft.ErrEnqueueTimeout):
		return userError{"no quorum: a majority of the nodes did not answer in time", err}
	case err != nil:
		return err
	}
	return n.waitUntil(ctx, time.Millisecond, n.Heartbeat(), errors.New("its log did not catch up in time"), func() (bool, error) {
		return n.core.elector.LogOf(to, term).Index >= n.core.raft.LastIndex(), nil
	})
}

// awaitLeader waits until the successor is known to lead in a later term.
func (n *Node) awaitLeader(ctx context.Context, to string, term uint64) error {
	return n.waitUntil(ctx, leaderRetry, 2*n.Heartbeat(), ErrNoLeader, func() (bool, error) {
		leader, now := n.Leader()
		if leader == "" || now <= term {
			return false, nil
		}
		if leader != to {
			return true, fmt.Errorf("%s became leader first", n.label(leader))
		}
		return true, nil
	})
}

// waitUntil looks each time whether something is done. Late is the error when that takes longer
// than most.
func (n *Node) waitUntil(ctx context.Context, each, most time.Duration, late error, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeoutCause(ctx, most, late)
	defer cancel()
	look := time.NewTicker(each)
	defer look.Stop()
	for {
		if ok, err := done(); ok {
			return err
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-n.stopped:
			return os.ErrClosed
		}
	}
}

// standAgain makes this node stand again: what was transferred in a term does not
// come back in that term.
func (n *raftNode) standAgain(term uint64) {
	n.setLastTransfer(election.Release{})
	n.core.elector.OnRelease(election.Release{Term: term}, false)
	if n.core.raft.State() == raft.Leader && n.core.raft.CurrentTerm() == term {
		n.core.elector.StartElection()
	}
}

func (n *Node) setLastTransfer(w election.Release) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.lastTransfer = w
}
