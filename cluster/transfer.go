package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// ErrNoCandidate says that no other node could take the address.
var ErrNoCandidate = errors.New("no other node is eligible")

// errNotLeading says that nothing was done, and that another try may do.
var errNotLeading = userError{"another node leads now", raft.ErrNotLeader}

// Transfer gives the leadership, and with it the address, to another node: the
// best one if to is empty, else the one of that name, id or address. What was
// proposed before is applied there first. While it goes on, Lease says Transferring,
// and waits for AnnounceRelease until the lease is over. If it fails this node takes
// the leadership again, in a new term.
//
// Any node can be asked. Where nobody leads at that moment it waits for a leader,
// two seconds at most.
func (n *Node) Transfer(ctx context.Context, to string) error {
	if to == "" {
		if err := n.atLeader(ctx, forwardedRequest{Transfer: true}); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		return nil
	}
	m, err := n.findMember(to)
	if err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	if err := n.atLeader(ctx, forwardedRequest{Transfer: true, To: m.ID.String()}); err != nil {
		return fmt.Errorf("transfer to %s: %w", m.label(), err)
	}
	return nil
}

// TransferBeforeExit is Transfer for a node that is about to end: to whoever can hold anything. It
// is the last that this node does for the addresses.
func (n *Node) TransferBeforeExit(ctx context.Context) error {
	n.exiting.Store(true)
	return n.Transfer(ctx, "")
}

// transferLeadership is Transfer for a leader, with a reason of its own, if it has one. To is
// an id, or empty.
func (n *raftNode) transferLeadership(ctx context.Context, to, why string) error {
	if !n.transferring.CompareAndSwap(false, true) {
		return errors.New("another transfer is under way")
	}
	defer n.transferring.Store(false)
	if n.core.raft.State() != raft.Leader {
		return errNotLeading
	}
	if to == n.core.id {
		return nil
	}
	to, err := n.chooseSuccessor(to)
	if err != nil {
		return err
	}
	if n.cfg.BeforeTransfer != nil {
		n.cfg.BeforeTransfer(ctx)
	}
	if err := n.transferWithRaft(ctx, to, why); err != nil {
		return n.transferErrorText(to, err)
	}
	return nil
}

// transferErrorText says what raft says, to people.
func (n *raftNode) transferErrorText(to string, err error) error {
	switch {
	case errors.Is(err, errNotLeading):
		return errNotLeading
	case !n.core.peers.connected(to):
		return errors.New("it does not answer: its process or its network is gone")
	case errors.Is(err, context.DeadlineExceeded):
		return userError{"it took too long, and was given up", err}
	case errors.Is(err, os.ErrClosed), errors.Is(err, raft.ErrRaftShutdown):
		return errStopping
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return userError{"the address is on its way to another node", err}
	case strings.Contains(err.Error(), "transfer timeout"): // raft has no value for it
		return userError{"it did not take over in time", err}
	case strings.Contains(err.Error(), "TimeoutNow"):
		return userError{"it can not be told to take over", err}
	}
	return err
}

// TransferTo is Transfer to the node of that id because it can do more with the addresses.
// Why is shown with the move. Only the node that leads can: it is about what this node
// is as a holder. The next move for a gain waits then, see MoveCooldownEnd.
func (n *Node) TransferTo(ctx context.Context, to ident.ID, why string) error {
	c := n.core.Load()
	if c == nil {
		return fmt.Errorf("transfer: %w", errNotMember)
	}
	term := c.raft.CurrentTerm()
	if err := n.withRaft(c).transferLeadership(ctx, to.String(), transport.ReasonText(why)); err != nil {
		return fmt.Errorf("transfer to %s: %w", n.label(to.String()), err)
	}
	n.withRaft(c).recordCapacityMove(term)
	return nil
}
