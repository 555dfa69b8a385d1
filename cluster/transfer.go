package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/internal/base/wait"
)

// ErrNoCandidate says that no other node could take the address.
var ErrNoCandidate = errors.New("no other node is eligible")

// errNotLeading means that the node asked is not the leader. The request had no effect, and may be
// retried.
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
	running  context.Context                 // ends with Node.Run
	before   func(context.Context, ID) error // Config.BeforeTransfer
	after    func()                          // Config.AfterTransfer
	label    func(id string) string          // names a member in messages
	log      *slog.Logger

	pairEvidence func() PeerEvidence // Fallback.PeerEvidence

	active        atomic.Bool               // held by transferLeadership and by flushReleases, to keep another transfer from starting
	deciding      sync.Mutex                // makes decide and Claim exclude each other
	exiting       atomic.Bool               // Node.TransferBeforeExit is running
	restarting    atomic.Bool               // Node.TransferBeforeRestart is running; only for reports
	release       guarded[election.Release] // the release message of the current or last transfer; restartElection clears it
	policy        transferPolicy            // the state of the automatic transfers
	capacityMoves guarded[election.CapacityMoves]
}

// Transfer moves the leadership, and with it the address, to the node with that name, id or address,
// or to the best successor if to is empty. Unless the leader's disk is stuck, the successor first
// receives everything proposed so far. During the transfer Lease reports Transferring, and the leader
// waits for AnnounceRelease or the lease's expiry. If the transfer fails after the lease has ended,
// the old leader stands for election in a new term, provided that it still leads and its disk works.
//
// It may be called on any node. If there is no leader, it waits up to two seconds for one.
func (n *Node) Transfer(ctx context.Context, to string) error {
	return n.transfer(ctx, to, forwardedRequest{Transfer: true})
}

// TransferIfPrepared is Transfer, but fails and moves nothing if the leader's Config.BeforeTransfer
// fails, or the successor is cut off from a draining node.
func (n *Node) TransferIfPrepared(ctx context.Context, to string) error {
	return n.transfer(ctx, to, forwardedRequest{Transfer: true, IfPrepared: true})
}

func (n *Node) transfer(ctx context.Context, to string, q forwardedRequest) error {
	if to == "" {
		if err := n.runOnLeader(ctx, q); err != nil {
			return fmt.Errorf("transfer: %w", err)
		}
		return nil
	}
	m, err := n.findMember(to)
	if err != nil {
		return fmt.Errorf("transfer: %w", err)
	}
	q.To = m.ID.String()
	if err := n.runOnLeader(ctx, q); err != nil {
		return fmt.Errorf("transfer to %s: %w", m.label(), err)
	}
	return nil
}

// TransferBeforeExit is Transfer for a node that is shutting down. If this node leads, it also
// accepts a successor that can hold fewer addresses. This node's automatic transfers pause only until
// it returns: the node may be elected again while it drains its connections, and must then pass the
// leadership on.
func (n *Node) TransferBeforeExit(ctx context.Context) error {
	n.Transfers.exiting.Store(true)
	defer n.Transfers.exiting.Store(false)
	return n.Transfer(ctx, "")
}

// TransferBeforeRestart is TransferIfPrepared to the best successor, for a holder that is about to
// restart. The report of the move says so.
func (n *Node) TransferBeforeRestart(ctx context.Context) error {
	n.Transfers.restarting.Store(true)
	defer n.Transfers.restarting.Store(false)
	return n.TransferIfPrepared(ctx, "")
}

// transferLeadership is the leader's side of Node.Transfer. If plan names no successor, it picks
// the best one.
func (t *Transfers) transferLeadership(ctx context.Context, c *raftCore, plan transferPlan) (err error) {
	if !t.active.CompareAndSwap(false, true) {
		return errors.New("another transfer is under way")
	}
	defer t.active.Store(false)
	if c.raft.State() != raft.Leader || c.hasResigned() {
		return errNotLeading
	}
	if plan.to == c.id {
		return nil
	}
	if plan.ifPrepared && !t.leaders.lease().CaughtUp {
		t.awaitHolding(ctx, c)
	}
	if !plan.detour {
		plan.to, err = t.chooseSuccessor(c, plan)
		if err != nil {
			return err
		}
	}
	plan.raftBlocked = c.elector.DiskStuck()
	// Check that the successor can be elected. If raft is not blocked on the disk, the raft barrier in
	// syncSuccessorLog shows that instead.
	if plan.raftBlocked {
		if err := t.confirmElectable(ctx, c, plan.to); err != nil {
			return err
		}
	}
	if t.after != nil {
		defer t.after()
	}
	if err = t.prepare(ctx, plan); err == nil {
		err = t.runTransfer(ctx, c, plan)
	}
	if err != nil {
		return explainTransferError(err, c.peers.connected(plan.to))
	}
	return nil
}

// awaitHolding gives this node, just elected on slow disks, time to take the addresses before it
// transfers them. It would otherwise take them during the transfer's barrier, too late to prepare the
// drain of its connections.
func (t *Transfers) awaitHolding(ctx context.Context, c *raftCore) {
	ctx, cancel := context.WithTimeout(ctx, c.elector.DiskDelay())
	defer cancel()
	_ = wait.Until(ctx, leaderRetry, func() bool { // the transfer goes on even if this wait times out
		s := t.situation(c)
		return s.Self.Holding || !s.WouldServe()
	})
}

// prepare calls Config.BeforeTransfer, and returns an error if the transfer must not go on.
func (t *Transfers) prepare(ctx context.Context, plan transferPlan) error {
	var err error
	if id := t.peers.unheardDrain(t.peers.get(plan.to)); id != "" && plan.ifPrepared {
		err = fmt.Errorf("%s does not hear %s, which still drains its connections", t.label(plan.to), t.label(id))
	} else if t.before != nil {
		err = t.before(ctx, parseID(plan.to))
	}
	switch {
	case err != nil && plan.ifPrepared:
		return fmt.Errorf("nothing was moved: %w; try again, or move and reset them with: cluster transfer NODE force", err)
	case err != nil:
		t.log.Warn("the move will reset this node's connections", "to", t.label(plan.to), "why", err)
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
	case errors.Is(err, os.ErrClosed):
		return errStopping
	case errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return userError{"the address is on its way to another node", err}
	case strings.Contains(err.Error(), "transfer timeout"): // raft has no sentinel error for it
		return userError{"it did not take over in time", err}
	case strings.Contains(err.Error(), "TimeoutNow"):
		return userError{"it cannot be told to take over", err}
	}
	return err
}

// ToBetterHolder transfers to a node that the caller considers a better holder; why is shown as the
// reason. It works only on the leader, since the caller compared that node with this one. A
// successful transfer starts the cooldown before the next such move, see MoveCooldownEnd. If this
// node does not hear the target, it passes the leadership to a voter that reports the target as a
// prospect, if there is one.
func (t *Transfers) ToBetterHolder(ctx context.Context, to ident.ID, why string) error {
	c := t.core.Load()
	if c == nil {
		return fmt.Errorf("transfer: %w", errNotMember)
	}
	term := c.raft.CurrentTerm()
	plan := transferPlan{to: to.String(), why: transport.ReasonText(why), anyCapacity: true}
	if via := t.situation(c).Via(plan.to); via != "" {
		plan = transferPlan{to: via, why: election.CauseDetour, detour: true}
	}
	if err := t.transferLeadership(ctx, c, plan); err != nil {
		return fmt.Errorf("transfer to %s: %w", t.label(to.String()), err)
	}
	t.recordCapacityMove(c, term)
	t.self.recordRetreat()
	return nil
}

// transferPlan describes one transfer of the leadership, and with it the address.
type transferPlan struct {
	to  string // the successor's id
	why string // the transfer's reason, for display; may be empty
	// detour means that the leadership is passed on without a check that the target can hold the
	// addresses. See takeDetour and handBack.
	detour bool
	// anyCapacity means that the successor may be able to hold fewer addresses than this node.
	anyCapacity bool
	// ifPrepared means that the transfer fails rather than reset connections: if Config.BeforeTransfer
	// fails, or the successor does not hear a draining node.
	ifPrepared bool
	// raftBlocked means that the local raft waits for its disk, and can take no part.
	raftBlocked bool
	// needless is called just before the lease ends, and calls the transfer off by returning true. It
	// may be nil.
	needless func() bool
}

// errCalledOff means that a transfer had become needless. This node keeps its lease.
var errCalledOff = errors.New("the transfer was called off")

// runTransfer carries out a transfer. First the successor gets the whole log, unless raft is blocked on
// the disk. Then this node's lease ends, and only after that are the others told to elect the successor.
func (t *Transfers) runTransfer(ctx context.Context, c *raftCore, plan transferPlan) error {
	w := election.Release{Term: c.raft.CurrentTerm(), Successor: plan.to, Why: election.TransferReason(plan.why)}
	if !plan.raftBlocked {
		if err := t.awaitOwnVote(ctx, c); err != nil {
			return err
		}
		// A successor that lacks an entry which others have loses the election, and raft's transfer
		// checks only what was sent to it, not what has arrived.
		c.blockProposals(true)
		defer c.blockProposals(false)
		if err := t.syncSuccessorLog(ctx, c, plan.to, w.Term); err != nil {
			return err
		}
	}
	fault := t.self.noteFault() // read it now: the fault may end while the lease runs out
	err := t.endLease(ctx, c, plan, w)
	if errors.Is(err, errCalledOff) {
		return err
	}
	t.self.moveLog.noteYield(causeOfTransfer(plan, fault, t.exiting.Load() || t.restarting.Load()))
	c.peers.pushReport()
	switch {
	case err != nil && plan.raftBlocked:
		return err // ctx has ended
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
	// The other nodes must know of the release before they are asked to vote.
	select {
	case <-c.peers.broadcastRelease(w):
	case <-time.After(election.PromiseTime):
	}
	at, _ := t.peers.addrOf(w.Successor)
	// Ignore ctx: raft times the transfer out, and it must be over before restartElection.
	err := c.await(context.WithoutCancel(ctx), c.raft.LeadershipTransferToServer(
		raft.ServerID(w.Successor),
		raft.ServerAddress(at.String()),
	))
	// Raft's timeout for the transfer does not allow for slow disks, so keep waiting while a candidate
	// waits for votes.
	campaign, cancel := t.whileRunning(ctx, c.elector.DiskDelay(), nil)
	defer cancel()
	_ = wait.Until(campaign, leaderRetry, func() bool { return c.raft.State() != raft.Leader || !c.elector.AnyCampaigns() })
	if err == nil || c.raft.State() != raft.Leader || c.raft.CurrentTerm() != w.Term {
		// The successor may or may not have won. A nil error only means that this node no longer leads,
		// and after an error the successor may have acted on the release message before raft's
		// transfer reached it.
		return t.awaitLeader(ctx, c, w.Successor, w.Term)
	}
	t.restartElection(c, w.Term)
	return err
}

// electWithoutRaft sends the release message while the local raft is blocked on the disk. The successor
// starts an election when it receives the message, and must win without this node's vote. This node
// sends no more heartbeats or log entries in the term: if the successor failed, its heartbeats would
// delay the next election. The local raft becomes a follower when the disk works again.
func (t *Transfers) electWithoutRaft(c *raftCore, w election.Release) {
	c.elector.OnRelease(w, false)
	c.trans.MuteTerm(w.Term)
	c.peers.broadcastRelease(w)
	t.core.changed.Send()
}

// endLease ends the lease for a transfer, and waits until this node has stopped answering for the
// address or the lease would have expired. If the transfer has become needless, it keeps the lease
// and returns errCalledOff.
func (t *Transfers) endLease(ctx context.Context, c *raftCore, plan transferPlan, w election.Release) error {
	until, hadLease, err := t.decide(c, plan, w)
	if !hadLease {
		return err
	}
	t.core.changed.Send()
	return c.elector.AwaitRelease(ctx, w.Term, until)
}

// decide either calls the transfer off or ends the lease. It holds t.deciding, so that Claim sees this
// as one step. Before this node takes the addresses, it sets its fitness, then calls Claim, then
// reads its lease. So either plan.needless sees that the node has recovered, or the node sees that its
// lease has ended and takes nothing.
func (t *Transfers) decide(c *raftCore, plan transferPlan, w election.Release) (until time.Time, hadLease bool, _ error) {
	t.deciding.Lock()
	defer t.deciding.Unlock()
	if plan.needless != nil && plan.needless() {
		return time.Time{}, false, errCalledOff
	}
	t.release.store(w)
	until, hadLease = c.elector.BeginTransfer(w.Term)
	return until, hadLease, nil
}

// awaitOwnVote waits until fallback no longer blocks this node's vote, which the successor needs. A
// node that was elected during its fallback cannot vote until its grant has expired.
func (t *Transfers) awaitOwnVote(ctx context.Context, c *raftCore) error {
	ctx, cancel := t.whileRunning(ctx, 2*t.timeout.get(), errors.New("this node is still in fallback"))
	defer cancel()
	return wait.Until(ctx, time.Millisecond, func() bool { return !c.elector.InFallback() })
}

// barrierTimeout limits the wait for a transfer's raft barrier. It allows for the leader's sync and the
// followers', on the slowest disks that work.
const barrierTimeout = 2 * syncTimeout

// syncSuccessorLog waits until all proposals are committed and the successor has them. The caller
// has blocked new proposals.
func (t *Transfers) syncSuccessorLog(ctx context.Context, c *raftCore, to string, term uint64) error {
	ctx, stop := c.whileDiskWorks(ctx)
	defer stop()
	committing, end := context.WithTimeout(ctx, barrierTimeout+t.timeout.get())
	defer end()
	err := c.await(committing, c.raft.Barrier(time.Second))
	switch {
	case errors.Is(err, context.Canceled):
		return context.Cause(ctx)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipLost):
		return errNotLeading
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, raft.ErrEnqueueTimeout):
		return userError{"no quorum: a majority of the nodes did not answer in time", err}
	case err != nil:
		return err
	}
	ctx, cancel := t.whileRunning(ctx, t.timeout.get()+c.elector.DiskDelay(), errors.New("its log did not catch up in time"))
	defer cancel()
	return wait.Until(ctx, time.Millisecond, func() bool { return c.elector.LogOf(to, term).Index >= c.raft.LastIndex() })
}

// awaitLeader waits until the successor is known to lead in a later term.
func (t *Transfers) awaitLeader(ctx context.Context, c *raftCore, to string, term uint64) error {
	ctx, cancel := t.whileRunning(ctx, 2*t.timeout.get()+c.elector.DiskDelay(), ErrNoLeader)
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

// whileRunning returns a context that also ends when Node.Run ends, or at a time limit. The argument
// most is that limit, and late is the context's cause when it is reached.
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
