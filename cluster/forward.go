package cluster

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

var errNotMember = errors.New("this node is not part of a cluster yet")

// proposal is the state of one call of Propose across its retries.
type proposal struct {
	node           *Node
	bytes          []byte
	onlyVisits     bool
	mayBeCommitted bool // an earlier attempt to propose the command may have reached raft's log
	last           error
}

// try makes one attempt on the current leader.
func (p *proposal) try(ctx context.Context) (forwardedResult, bool) {
	c := p.node.core.Load()
	if c == nil {
		p.last = errNotMember
		return forwardedResult{}, false
	}
	addr, id := c.raft.LeaderWithID()
	// A leader that has resigned forwards the visits of its last clients to its successor. It forwards
	// no other change, which would rest on an outdated state.
	if p.onlyVisits && c.hasResigned() {
		successor, _ := c.leader()
		id = raft.ServerID(successor)
	}
	var r forwardedResult
	switch {
	case id == "":
		p.last = ErrNoLeader
		return r, false
	// Do not propose visits to the local raft while it is blocked on the disk: it would hold them until
	// after this node has resigned, so they would not be forwarded to the successor.
	case string(id) == c.id && p.onlyVisits && c.elector.DiskStuck():
		p.last = errDiskStuck
		return r, false
	case string(id) == c.id:
		r = c.proposeAsLeader(ctx, p.bytes)
	default:
		var sent bool
		var err error
		try, cancel := p.node.untilLeaderChange(ctx, string(id))
		r, sent, err = c.forward(try, string(id), addr, forwardedRequest{}, p.bytes)
		cancel()
		if err != nil {
			r = forwardedResult{Maybe: sent, Err: err.Error()}
		}
	}
	if r.Done {
		return r, true
	}
	p.mayBeCommitted = p.mayBeCommitted || r.Maybe
	p.last = errors.New(r.Err)
	return r, false
}

// runOnLeader runs a transfer, removal or restart request on the leader, which may be this node.
// While the request has had no effect it is retried, for up to two seconds.
func (n *Node) runOnLeader(ctx context.Context, q forwardedRequest) error {
	c := n.core.Load()
	if c == nil {
		return errNotMember
	}
	for end := time.Now().Add(proposeTimeout); ; {
		again, err := n.tryOnLeader(ctx, c, q)
		if err == nil {
			return nil
		}
		if !again || time.Now().After(end) {
			return explainNoLeader(err, n.Status())
		}
		select {
		case <-time.After(leaderRetry):
		case <-ctx.Done():
			return explainNoLeader(err, n.Status())
		case <-n.running.Done():
			return errStopping
		}
	}
}

// tryOnLeader makes one attempt on the current leader. again reports that the request had no effect
// and may be retried.
func (n *Node) tryOnLeader(ctx context.Context, c *raftCore, q forwardedRequest) (again bool, err error) {
	addr, id := c.raft.LeaderWithID()
	switch {
	case id == "":
		return true, ErrNoLeader
	case q.Remove && string(id) == q.To:
		if err := n.Transfer(ctx, ""); err != nil {
			return false, fmt.Errorf("it leads, and nobody takes over: %w", err)
		}
		return true, errNotLeading
	case string(id) == c.id:
		err := n.doAsLeader(ctx, c, q)
		return errors.Is(err, errNotLeading), err
	}
	ctx, cancel := context.WithTimeout(ctx, n.forwardTimeout(q))
	defer cancel()
	r, sent, err := c.forward(ctx, string(id), addr, q, nil)
	switch {
	case err != nil:
		return !sent, err
	case !r.Done:
		return r.Again, errors.New(r.Err)
	}
	return false, nil
}

// TransferTimeout is the time limit for a transfer whose caller cannot wait indefinitely. It includes
// the time for Config.BeforeTransfer. It grows with the heartbeat timeout, which says how slow the
// machines may be.
func TransferTimeout(heartbeat time.Duration) time.Duration { return max(proposeTimeout, 8*heartbeat) }

// forwardTimeout is how long both ends give a forwarded request.
func (n *Node) forwardTimeout(q forwardedRequest) time.Duration {
	if q.Transfer {
		return max(n.commitTimeout(), TransferTimeout(n.Transfers.timeout.get()))
	}
	return n.commitTimeout()
}

// doAsLeader runs a local or forwarded request on the leader.
func (n *Node) doAsLeader(ctx context.Context, c *raftCore, q forwardedRequest) error {
	if c.raft.State() != raft.Leader {
		return errNotLeading
	}
	if q.Transfer {
		return n.Transfers.transferLeadership(ctx, c, transferPlan{to: q.To, ifPrepared: q.IfPrepared})
	}
	who, err := ident.Parse(q.To)
	if err != nil {
		return err
	}
	if q.Restart {
		return n.permitRestart(ctx, c, who)
	}
	return n.members.remove(ctx, c, who, transport.Sanitize(q.By), q.Force)
}

// untilLeaderChange returns a context that is cancelled when a node other than id becomes leader. A
// frozen leader still accepts connections, and the caller would otherwise wait for the full
// timeout.
func (n *Node) untilLeaderChange(ctx context.Context, id string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		tick := time.NewTicker(n.HeartbeatTimeout()) // poll as well: under load, Node.Changed may be signalled late
		defer tick.Stop()
		for {
			changed := n.Changed()
			if now, _ := n.Leader(); now != "" && now != id {
				cancel(errLeaderChanged)
				return
			}
			select {
			case <-changed:
			case <-tick.C:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// forward sends a request to the leader and waits for the reply. sent reports that the leader may
// have received it.
func (c *raftCore) forward(ctx context.Context, id string, a raft.ServerAddress, q forwardedRequest, b []byte) (r forwardedResult, sent bool, err error) {
	to, ok := c.reportedAddr(id)
	// If the leader has not reported an address, use the argument a. That address comes from the
	// leader's own requests, and so is newer than raft's configuration.
	if !ok {
		if to, err = netip.ParseAddrPort(string(a)); err != nil {
			return r, false, err
		}
	}
	s, err := c.dialLeader(ctx, id, to)
	if err != nil {
		return r, false, err
	}
	defer s.Close()
	stop := context.AfterFunc(ctx, func() { s.Close() })
	defer stop()
	if err := sendMessage(s, message{Forwarded: &q}, b); err != nil {
		return r, true, fmt.Errorf("the leader cannot be told: %w", err)
	}
	m, _, err := receiveMessage(s, 0)
	switch {
	case errors.Is(context.Cause(ctx), errLeaderChanged):
		return r, true, errLeaderChanged
	case ctx.Err() != nil:
		return r, true, errors.New("the leader did not answer in time")
	case err != nil:
		return r, true, fmt.Errorf("the leader did not answer: %w", err)
	case m.Reply == nil || m.Reply.Change == nil:
		return r, true, errors.New("invalid reply of the leader")
	}
	return *m.Reply.Change, true, nil
}

// dialLeader opens a stream to the leader. It gives up after a heartbeat timeout or minDialTimeout,
// whichever is longer: a live leader should have completed the handshake by then.
func (c *raftCore) dialLeader(ctx context.Context, id string, to netip.AddrPort) (transport.Stream, error) {
	ctx, cancel := context.WithTimeout(ctx, max(c.elector.Timeout(), minDialTimeout))
	defer cancel()
	s, err := c.peers.streams.Dial(ctx, to, transport.PurposePeer)
	switch {
	case err == nil && s.Hello.Node.String() != id:
		s.Close()
		return transport.Stream{}, fmt.Errorf("the leader is not at %s: another node is", to)
	case err == nil:
		return s, nil
	case errors.Is(context.Cause(ctx), errLeaderChanged):
		return transport.Stream{}, errLeaderChanged
	case ctx.Err() != nil || transport.IsTimeout(err):
		return transport.Stream{}, fmt.Errorf("the leader, at %s, does not answer", to)
	}
	return transport.Stream{}, fmt.Errorf("the leader cannot be reached: %w", err)
}

// serveForwarded answers a request that another node has forwarded. It never forwards it again.
func (n *Node) serveForwarded(ctx context.Context, c *raftCore, s transport.Stream, m message, b []byte) {
	ctx, cancel := context.WithTimeout(ctx, n.forwardTimeout(*m.Forwarded))
	defer cancel()
	var r forwardedResult
	switch {
	case c.raft.State() != raft.Leader:
		r.Err = errNotLeading.Error()
		r.Again = true
	case n.generation.isStale():
		r.Err = n.generation.errStale().Error()
	case m.Forwarded.Transfer, m.Forwarded.Remove, m.Forwarded.Restart:
		err := n.doAsLeader(ctx, c, *m.Forwarded)
		r.Done = err == nil
		if err != nil {
			r.Err, r.Again = err.Error(), errors.Is(err, errNotLeading)
		}
	default:
		r = c.proposeAsLeader(ctx, b)
	}
	s.SetWriteDeadline(time.Now().Add(proposeTimeout))
	_ = sendMessage(s, message{Reply: &reply{Change: &r}}, nil)
}
