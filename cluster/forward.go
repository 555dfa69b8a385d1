package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

var errNotMember = errors.New("this node is not part of a cluster yet")

// atLeader has a transfer or a removal done by whoever leads. As long as nothing was done it
// asks again, for two seconds.
func (n *Node) atLeader(ctx context.Context, q forwardedRequest) error {
	c := n.core.Load()
	if c == nil {
		return errNotMember
	}
	for end := time.Now().Add(proposeTimeout); ; {
		again, err := n.withRaft(c).tryAtLeader(ctx, q)
		if err == nil {
			return nil
		}
		if !again || time.Now().After(end) {
			return n.explainNoLeader(err)
		}
		select {
		case <-time.After(leaderRetry):
		case <-ctx.Done():
			return n.explainNoLeader(err)
		case <-n.stopped:
			return errStopping
		}
	}
}

// tryAtLeader asks whoever leads now. Again tells that nothing was done.
func (n *raftNode) tryAtLeader(ctx context.Context, q forwardedRequest) (again bool, err error) {
	addr, id := n.core.raft.LeaderWithID()
	switch {
	case id == "":
		return true, ErrNoLeader
	case q.Remove && string(id) == q.To:
		if err := n.Transfer(ctx, ""); err != nil {
			return false, fmt.Errorf("it leads, and nobody takes over: %w", err)
		}
		return true, errNotLeading
	case string(id) == n.core.id:
		err := n.doAsLeader(ctx, q)
		return errors.Is(err, errNotLeading), err
	}
	if q.Restart && !n.knowsPermits(string(id)) {
		return false, fmt.Errorf("%s leads with a version that gives no permits: upgrade it first", n.label(string(id)))
	}
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	r, sent, err := n.forward(ctx, string(id), addr, q, nil)
	switch {
	case err != nil:
		return !sent, err
	case !r.Done:
		return r.Again, errors.New(r.Err)
	}
	return false, nil
}

// doAsLeader does what was asked of a leader, here or by another node.
func (n *raftNode) doAsLeader(ctx context.Context, q forwardedRequest) error {
	if n.core.raft.State() != raft.Leader {
		return errNotLeading
	}
	if q.Restart {
		return n.permitRestart(q)
	}
	if q.Transfer {
		return n.transferLeadership(ctx, q.To, "")
	}
	who, err := ident.Parse(q.To)
	if err != nil {
		return err
	}
	return n.removeMember(ctx, who, transport.Sanitize(q.By), q.Force)
}
