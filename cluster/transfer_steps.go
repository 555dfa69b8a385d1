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
func (t *Transfers) runTransfer(ctx context.Context, c *raftCore, plan transferPlan) error {
	w := election.Release{Term: c.raft.CurrentTerm(), Successor: plan.to, Why: election.ChangeTransfer}
	if plan.why != "" {
		w.Why += ": " + plan.why
	}
	if !plan.raftBlocked {
		// A successor that lacks an entry which others have loses the election, and raft's transfer
		// checks only what was sent to it, not what has arrived.
		c.blockProposals(true)
		defer c.blockProposals(false)
		if err := t.syncSuccessorLog(ctx, c, plan.to, w.Term); err != nil {
			return err
		}
	}
	if plan.needless != nil && plan.needless() {
		return errCalledOff
	}
	switch err := t.endLease(ctx, c, w); {
	case err != nil && plan.raftBlocked:
		return err // this node is stopping
	case err != nil:
		t.restartElection(c, w.Term) // the release may have been sent; either way this term's lease is over
		return err
	case plan.raftBlocked:
		t.electWithoutRaft(c, w)
		return nil
	}
	return t.electWithRaft(ctx, c, w)
}

// electWithRaft sends the release message, and has raft transfer the leadership.
func (t *Transfers) electWithRaft(ctx context.Context, c *raftCore, w election.Release) error {
	// The others must know before they are asked to vote.
	select {
	case <-c.peers.broadcastRelease(w):
	case <-time.After(election.PromiseTime):
	}
	at, _ := t.peers.addrOf(w.Successor)
	// Ignore ctx: raft times the transfer out, and it must be over before restartElection.
	err := c.await(context.WithoutCancel(ctx), c.raft.LeadershipTransferToServer(raft.ServerID(w.Successor), raft.ServerAddress(at.String())))
	if err == nil || c.raft.State() != raft.Leader || c.raft.CurrentTerm() != w.Term {
		// Raft's success only means that this node no longer leads. Or the successor acted on the
		// release message before raft's transfer reached it.
		return t.awaitLeader(ctx, w.Successor, w.Term)
	}
	t.restartElection(c, w.Term)
	return err
}

// electWithoutRaft only sends the release message. The successor starts an election when it
// receives it, and wins without this node's vote. This node sends nothing more in the term: if the
// successor failed, its heartbeats would delay the next election. The local raft becomes a follower
// when the disk works again.
func (t *Transfers) electWithoutRaft(c *raftCore, w election.Release) {
	c.elector.OnRelease(w, false)
	c.trans.MuteTerm(w.Term)
	c.peers.broadcastRelease(w)
	t.core.changed.Send()
}

// endLease ends the lease for a transfer, and waits until this node has stopped answering for the
// address or the lease would have expired.
func (t *Transfers) endLease(ctx context.Context, c *raftCore, w election.Release) error {
	t.release.store(w)
	until, ok := c.elector.BeginTransfer(w.Term)
	if !ok {
		return nil
	}
	t.core.changed.Send()
	return c.elector.AwaitRelease(ctx, w.Term, until)
}

// syncSuccessorLog waits until all proposals are committed and the successor has them. The caller
// has blocked new proposals.
func (t *Transfers) syncSuccessorLog(ctx context.Context, c *raftCore, to string, term uint64) error {
	err := c.await(ctx, c.raft.Barrier(time.Second))
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return errNotLeading
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, raft.ErrEnqueueTimeout):
		return userError{"no quorum: a majority of the nodes did not answer in time", err}
	case err != nil:
		return err
	}
	ctx, cancel := t.whileRunning(ctx, t.timeout.get(), errors.New("its log did not catch up in time"))
	defer cancel()
	return wait.Until(ctx, time.Millisecond, func() bool { return c.elector.LogOf(to, term).Index >= c.raft.LastIndex() })
}

// awaitLeader waits until the successor is known to lead in a later term.
func (t *Transfers) awaitLeader(ctx context.Context, to string, term uint64) error {
	ctx, cancel := t.whileRunning(ctx, 2*t.timeout.get(), ErrNoLeader)
	defer cancel()
	var leader string
	err := wait.Until(ctx, leaderRetry, func() bool {
		var now uint64
		leader, now = t.core.leader()
		return leader != "" && now > term
	})
	if err == nil && leader != to {
		return fmt.Errorf("%s became leader first", t.label(leader))
	}
	return err
}

// restartElection starts a new election after a failed transfer: a released lease can not be
// regained in the same term.
func (t *Transfers) restartElection(c *raftCore, term uint64) {
	t.release.store(election.Release{})
	c.elector.OnRelease(election.Release{Term: term}, false)
	if c.raft.State() == raft.Leader && c.raft.CurrentTerm() == term {
		c.elector.StartElection()
	}
}

// whileRunning returns a context that also ends after the time most, with the cause late, or when
// Node.Run does.
func (t *Transfers) whileRunning(ctx context.Context, most time.Duration, late error) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	detach := context.AfterFunc(t.running, func() { end(errStopping) })
	ctx, cancel := context.WithTimeoutCause(ctx, most, late)
	return ctx, func() {
		detach()
		cancel()
		end(nil)
	}
}
