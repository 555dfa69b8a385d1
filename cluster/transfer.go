package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// ErrNoCandidate says that no other node could take the address.
var ErrNoCandidate = errors.New("no other node is eligible")

// errNotLeading means that the request had no effect and may be retried.
var errNotLeading = userError{"another node leads now", raft.ErrNotLeader}

// Transfers moves the leadership away from this node: it chooses the successor, decides the
// automatic transfers, and carries out all of them.
type Transfers struct {
	core     *raftHandle
	self     *Self
	leaders  *leaderWatch
	members  *memberChanger
	peers    *peerTable
	peerList *atomic.Pointer[peerList]
	replica  *replica
	timeout  *heartbeatTimeout
	running  context.Context        // ends with Node.Run
	before   func(context.Context)  // Config.BeforeTransfer
	label    func(id string) string // names a member in messages
	log      *slog.Logger

	active        atomic.Bool               // one is in progress
	exiting       atomic.Bool               // see Node.TransferBeforeExit
	release       guarded[election.Release] // of the current or last one
	policy        election.TransferPolicy   // of the automatic ones
	capacityMoves guarded[election.CapacityMoves]
}

// Transfer moves the leadership, and with it the address, to the node with that name, id or
// address, or to the best successor if to is empty. The successor first applies everything proposed
// so far. During the transfer Lease reports Transferring, and the leader waits for AnnounceRelease
// or the lease's expiry. If the transfer fails, the old leader stands for election again, in a new
// term.
//
// It may be called on any node. If there is no leader, it waits up to two seconds for one.
func (n *Node) Transfer(ctx context.Context, to string) error {
	if to == "" {
		if err := n.runOnLeader(ctx, forwardedRequest{Transfer: true}); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		return nil
	}
	m, err := n.findMember(to)
	if err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	if err := n.runOnLeader(ctx, forwardedRequest{Transfer: true, To: m.ID.String()}); err != nil {
		return fmt.Errorf("transfer to %s: %w", m.label(), err)
	}
	return nil
}

// TransferBeforeExit is Transfer for a node that is shutting down. It accepts any successor that
// can hold an address, and disables this node's automatic transfers.
func (n *Node) TransferBeforeExit(ctx context.Context) error {
	n.Transfers.exiting.Store(true)
	return n.Transfer(ctx, "")
}

// transferLeadership is the leader's side of Node.Transfer. If plan names no successor, it picks
// the best one.
func (t *Transfers) transferLeadership(ctx context.Context, c *raftCore, plan transferPlan) (err error) {
	if !t.active.CompareAndSwap(false, true) {
		return errors.New("another transfer is under way")
	}
	defer t.active.Store(false)
	if c.raft.State() != raft.Leader {
		return errNotLeading
	}
	if plan.to == c.id {
		return nil
	}
	if plan.to, err = t.chooseSuccessor(c, plan.to); err != nil {
		return err
	}
	if t.before != nil {
		t.before(ctx)
	}
	if err := t.runTransfer(ctx, c, plan); err != nil {
		return explainTransferError(err, c.peers.connected(plan.to))
	}
	return nil
}

// explainTransferError translates the error of a transfer for the operator. connected is whether
// there is a connection to the successor.
func explainTransferError(err error, connected bool) error {
	switch {
	case errors.Is(err, errNotLeading):
		return errNotLeading
	case errors.Is(err, errCalledOff):
		return err
	case !connected:
		return errors.New("it does not answer: its process or its network is gone")
	case errors.Is(err, context.DeadlineExceeded):
		return userError{"it took too long, and was given up", err}
	case errors.Is(err, os.ErrClosed), errors.Is(err, raft.ErrRaftShutdown):
		return errStopping
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return userError{"the address is on its way to another node", err}
	case strings.Contains(err.Error(), "transfer timeout"): // raft has no sentinel error for it
		return userError{"it did not take over in time", err}
	case strings.Contains(err.Error(), "TimeoutNow"):
		return userError{"it can not be told to take over", err}
	}
	return err
}

// ToBetterHolder transfers to a node that the caller considers a better holder; why is shown as
// the reason. It works only on the leader, since the caller compared that node with this one. It
// starts the cooldown, see MoveCooldownEnd.
func (t *Transfers) ToBetterHolder(ctx context.Context, to ident.ID, why string) error {
	c := t.core.Load()
	if c == nil {
		return fmt.Errorf("transfer: %w", errNotMember)
	}
	term := c.raft.CurrentTerm()
	if err := t.transferLeadership(ctx, c, transferPlan{to: to.String(), why: transport.ReasonText(why)}); err != nil {
		return fmt.Errorf("transfer to %s: %w", t.label(to.String()), err)
	}
	t.recordCapacityMove(c, term)
	return nil
}
