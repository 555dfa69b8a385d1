package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/internal/base/textfmt"
	"pen/internal/base/yield"
	"pen/state"
)

const (
	proposeTimeout = 2 * time.Second // the time limit of Propose while all disks are fast
	leaderRetry    = 10 * time.Millisecond
	// minDialTimeout is the shortest timeout for dialling the leader: a handshake is slow on a busy
	// machine.
	minDialTimeout = 250 * time.Millisecond
)

var errLeaderChanged = errors.New("the leader changed")

// Outcome says what happened to a command for which Propose failed.
type Outcome uint8

// The outcomes.
const (
	NotApplied Outcome = iota // the command was not applied, and will not be
	Unknown                   // the command may have been applied, or may yet be
	Applied                   // the command was committed and applied, but this node's state does not include it yet
)

func (o Outcome) String() string {
	return [...]string{
		"the change was not applied",
		"the change may have been applied: look before you repeat it",
		"the change was applied, but this node does not have it yet",
	}[o]
}

// ProposeError is the error of Propose.
type ProposeError struct {
	Outcome Outcome
	Err     error
}

func (e *ProposeError) Error() string {
	if e.Outcome == Applied {
		return e.Outcome.String()
	}
	return fmt.Sprintf("%v; %v", e.Err, e.Outcome)
}

func (e *ProposeError) Unwrap() error { return e.Err }

// ErrNoLeader means that this node knows no leader, as without a quorum or during an election.
var ErrNoLeader = errors.New("no leader")

// userError wraps an error and replaces its text with one for the operator.
type userError struct {
	text string
	error
}

func (u userError) Error() string { return u.text }
func (u userError) Unwrap() error { return u.error }

var errStopping = userError{"this node is stopping", os.ErrClosed}

// Propose replicates the command to all nodes, and may be called on any node. It returns once the
// command has been applied on this node; if the state rejected it, the error is in the result. It gives
// up after two seconds, or later on slow disks. Its own error is a *ProposeError, which says whether
// the command was applied.
//
// A command is applied at most once, even across a leader change. Commands that contain only client
// visits are exempt, since applying a visit twice is harmless.
func (n *Node) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	once := !c.OnlyVisits()
	if once {
		c = n.level.withReplayLevel(withRequestID(c))
	}
	b, err := c.Append(nil)
	if err != nil {
		return state.Result{}, &ProposeError{NotApplied, err}
	}
	yield.IfLong(len(b))
	ctx, cancel := context.WithTimeout(ctx, n.commitTimeout())
	defer cancel()
	p := proposal{node: n, bytes: b, onlyVisits: !once, last: ErrNoLeader}
	for {
		// Stale nodes, which a recovery of the cluster has left out, may still form a majority among
		// themselves, but whatever they committed would be lost when they are wiped.
		if err := n.generation.errStale(); err != nil {
			p.last = err
			break
		}
		r, done := p.try(ctx)
		if done {
			if !once && n.diskStuck() {
				// The command has only client visits. Do not wait for this node to apply them: its disk
				// is stuck, and waiting would hold up later visits.
				cancel()
			}
			return n.awaitApplied(ctx, r)
		}
		if p.mayBeCommitted && !once {
			break
		}
		select {
		case <-time.After(leaderRetry):
			continue
		case <-ctx.Done():
		case <-n.running.Done():
			p.last = errStopping
		}
		break
	}
	e := &ProposeError{NotApplied, explainNoLeader(p.last, n.Status())}
	if p.mayBeCommitted {
		e.Outcome = Unknown
	}
	if errors.Is(context.Cause(ctx), context.Canceled) {
		e.Err = userError{e.Err.Error() + " (interrupted)", errors.Join(e.Err, context.Canceled)}
	}
	return state.Result{}, e
}

func (n *Node) diskStuck() bool {
	c := n.core.Load()
	return c != nil && c.elector.DiskStuck()
}

// commitTimeout is proposeTimeout, plus the time for the syncs of slow disks.
func (n *Node) commitTimeout() time.Duration {
	if c := n.core.Load(); c != nil {
		return proposeTimeout + c.elector.DiskDelay()
	}
	return proposeTimeout
}

// explainNoLeader adds the cause to ErrNoLeader, and to a timeout that is due to failed disks.
func explainNoLeader(err error, s NodeStatus) error {
	if !s.Quorum && s.HearsMajority() && (errors.Is(err, ErrNoLeader) || errors.Is(err, context.DeadlineExceeded)) {
		return fmt.Errorf("%w: the disk has failed on %s", err, textfmt.And(s.UnableVoters()))
	}
	if !errors.Is(err, ErrNoLeader) {
		return err
	}
	if s.NotMemberReason != "" {
		return fmt.Errorf("%w: this node is not part of the cluster: %s", err, s.NotMemberReason)
	}
	if !s.Quorum && s.Voters > 0 {
		return fmt.Errorf("%w: no quorum, %d of %d voters are alive", err, s.LiveVoters, s.Voters)
	}
	return fmt.Errorf("%w: an election is under way", err)
}

// withRequestID returns the command with an id, by which the state recognises a repeated proposal.
func withRequestID(c state.Command) state.Command {
	if !hasRequestID(c) {
		c.Ops = append([]state.Op{state.Request{ID: state.RequestID(ident.New())}}, c.Ops...)
	}
	return c
}

// hasRequestID reports whether c begins with a state.Request.
func hasRequestID(c state.Command) bool {
	if len(c.Ops) == 0 {
		return false
	}
	_, ok := c.Ops[0].(state.Request)
	return ok
}

// awaitApplied waits until this node has applied the committed entry.
func (n *Node) awaitApplied(ctx context.Context, r forwardedResult) (state.Result, error) {
	out := state.Result{Index: r.Index}
	if r.Refused != "" {
		out.Err = errors.New(r.Refused)
	}
	for {
		moved := n.replica.fsm.progress.Next()
		if n.replica.fsm.applied.Load() >= r.Entry {
			return out, nil
		}
		var err error
		select {
		case <-moved:
			continue
		case <-ctx.Done():
			err = ctx.Err()
		case <-n.running.Done():
			err = errStopping
		}
		if out.Err != nil {
			return out, &ProposeError{NotApplied, fmt.Errorf("%w; this node lags behind the cluster, so use another", out.Err)}
		}
		return out, &ProposeError{Applied, err}
	}
}

// submit passes an entry to raft, unless proposals are blocked.
func (c *raftCore) submit(b []byte, wait time.Duration) (raft.ApplyFuture, bool) {
	c.proposing.RLock()
	defer c.proposing.RUnlock()
	if c.blocked {
		return nil, false
	}
	return c.raft.Apply(b, wait), true
}

// blockProposals blocks or unblocks proposals. When it returns, no earlier submit is still in
// progress.
func (c *raftCore) blockProposals(shut bool) {
	c.proposing.Lock()
	defer c.proposing.Unlock()
	c.blocked = shut
}

// proposeAsLeader appends a command to the local raft, and waits for its result.
func (c *raftCore) proposeAsLeader(ctx context.Context, b []byte) forwardedResult {
	wait := proposeTimeout
	if end, ok := ctx.Deadline(); ok {
		wait = max(time.Until(end), time.Millisecond)
	}
	f, ok := c.submit(b, wait)
	if !ok {
		return forwardedResult{Err: raftErrorText(raft.ErrLeadershipTransferInProgress)}
	}
	err := c.await(ctx, f)
	if err != nil && ctx.Err() != nil && errors.Is(err, ctx.Err()) {
		return forwardedResult{Maybe: true, Err: "no quorum: a majority of the nodes did not confirm it in time"}
	}
	if err != nil {
		// These errors mean that the command did not get into the log.
		early := errors.Is(err, raft.ErrNotLeader) ||
			errors.Is(err, raft.ErrLeadershipTransferInProgress) ||
			errors.Is(err, raft.ErrEnqueueTimeout)
		return forwardedResult{Maybe: !early, Err: raftErrorText(err)}
	}
	r := forwardedResult{Done: true, Entry: f.Index()}
	if s, ok := f.Response().(state.Result); ok {
		r.Index = s.Index
		if s.Err != nil {
			r.Refused = s.Err.Error()
		}
	}
	return r
}

// raftErrorText translates a raft error for the operator.
func raftErrorText(err error) string {
	switch {
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return "the leader changed"
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return "the address is on its way to another node"
	case errors.Is(err, raft.ErrEnqueueTimeout):
		return "the leader has more changes than it can take"
	case errors.Is(err, os.ErrClosed):
		return "the leader is stopping"
	}
	return err.Error()
}
