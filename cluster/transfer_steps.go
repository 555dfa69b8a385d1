package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/internal/wait"
)

// transferPlan describes one transfer of the leadership, and with it the address.
type transferPlan struct {
	to  string // the successor's id
	why string // the reason to display; may be empty
	// raftBlocked means that the local raft waits for its disk, and can take no part.
	raftBlocked bool
	// needless is asked last before the lease ends, and may call the transfer off; it may be nil.
	needless func() bool
}

// errCalledOff means that a transfer had become needless. The lease stands.
var errCalledOff = errors.New("the transfer was called off")

// runTransfer carries out any transfer: the successor gets the whole log, this node's lease ends,
// and only then are the others told to elect the successor.
func (n *raftNode) runTransfer(ctx context.Context, plan transferPlan) error {
	w := election.Release{Term: n.core.raft.CurrentTerm(), Successor: plan.to, Why: election.ChangeTransfer}
	if plan.why != "" {
		w.Why += ": " + plan.why
	}
	if !plan.raftBlocked {
		// A successor that lacks an entry which others have loses the election, and raft's transfer
		// checks only what was sent to it, not what has arrived.
		n.core.blockProposals(true)
		defer n.core.blockProposals(false)
		if err := n.syncSuccessorLog(ctx, plan.to, w.Term); err != nil {
			return err
		}
	}
	if plan.needless != nil && plan.needless() {
		return errCalledOff
	}
	switch err := n.endLease(ctx, w); {
	case err != nil && plan.raftBlocked:
		return err // this node is stopping
	case err != nil:
		n.restartElection(w.Term) // the release may have been sent; either way this term's lease is over
		return err
	case plan.raftBlocked:
		n.electWithoutRaft(w)
		return nil
	}
	return n.electWithRaft(ctx, w)
}

// electWithRaft sends the release message, and has raft transfer the leadership.
func (n *raftNode) electWithRaft(ctx context.Context, w election.Release) error {
	// The others must know before they are asked to vote.
	select {
	case <-n.core.peers.broadcastRelease(w):
	case <-time.After(election.PromiseTime):
	}
	at, _ := n.peers.addrOf(w.Successor)
	// Ignore ctx: raft times the transfer out, and it must be over before restartElection.
	err := n.core.await(context.WithoutCancel(ctx), n.core.raft.LeadershipTransferToServer(raft.ServerID(w.Successor), raft.ServerAddress(at.String())))
	if err == nil || n.core.raft.State() != raft.Leader || n.core.raft.CurrentTerm() != w.Term {
		// Raft's success only means that this node no longer leads. Or the successor acted on the
		// release message before raft's transfer reached it.
		return n.awaitLeader(ctx, w.Successor, w.Term)
	}
	n.restartElection(w.Term)
	return err
}

// electWithoutRaft only sends the release message. The successor starts an election when it
// receives it, and wins without this node's vote. This node sends nothing more in the term: if the
// successor failed, its heartbeats would delay the next election. The local raft becomes a follower
// when the disk works again.
func (n *raftNode) electWithoutRaft(w election.Release) {
	n.core.elector.OnRelease(w, false)
	n.core.trans.MuteTerm(w.Term)
	n.core.peers.broadcastRelease(w)
	n.changed.Send()
}

// endLease ends the lease for a transfer, and waits until this node has stopped answering for the
// address or the lease would have expired.
func (n *raftNode) endLease(ctx context.Context, w election.Release) error {
	n.transfers.release.store(w)
	until, ok := n.core.elector.BeginTransfer(w.Term)
	if !ok {
		return nil
	}
	n.changed.Send()
	return n.core.elector.AwaitRelease(ctx, w.Term, until)
}

// syncSuccessorLog waits until all proposals are committed and the successor has them. The caller
// has blocked new proposals.
func (n *raftNode) syncSuccessorLog(ctx context.Context, to string, term uint64) error {
	err := n.core.await(ctx, n.core.raft.Barrier(time.Second))
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return errNotLeading
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, raft.ErrEnqueueTimeout):
		return userError{"no quorum: a majority of the nodes did not answer in time", err}
	case err != nil:
		return err
	}
	ctx, cancel := n.whileRunning(ctx, n.HeartbeatTimeout(), errors.New("its log did not catch up in time"))
	defer cancel()
	return wait.Until(ctx, time.Millisecond, func() bool { return n.core.elector.LogOf(to, term).Index >= n.core.raft.LastIndex() })
}

// awaitLeader waits until the successor is known to lead in a later term.
func (n *raftNode) awaitLeader(ctx context.Context, to string, term uint64) error {
	ctx, cancel := n.whileRunning(ctx, 2*n.HeartbeatTimeout(), ErrNoLeader)
	defer cancel()
	var leader string
	err := wait.Until(ctx, leaderRetry, func() bool {
		var now uint64
		leader, now = n.Leader()
		return leader != "" && now > term
	})
	if err == nil && leader != to {
		return fmt.Errorf("%s became leader first", n.label(leader))
	}
	return err
}

// restartElection starts a new election after a failed transfer: a released lease can not be
// regained in the same term.
func (n *raftNode) restartElection(term uint64) {
	n.transfers.release.store(election.Release{})
	n.core.elector.OnRelease(election.Release{Term: term}, false)
	if n.core.raft.State() == raft.Leader && n.core.raft.CurrentTerm() == term {
		n.core.elector.StartElection()
	}
}
