package cluster

import (
	"bytes"
	"context"
	"io"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/internal/ticks"
)

// leaderLoop does what only a leader does, for as long as this node is it: it keeps
// raft's configuration to the list, and transfers the address if this node can
// not hold it.
func (n *raftNode) leaderLoop(ctx context.Context) {
	var brought bool
	for {
		n.persistLevel()
		n.updateLevelDelay(time.Now())
		changed, lease, view := n.Changed(), n.core.elector.WatchLease(), n.Watch()
		o := n.report()
		n.gossip.SetMeta(transport.Meta{Version: n.cfg.Version, Digest: n.digest.Load(), Applied: o.Applied, Eligible: o.Eligible, Reason: o.Why})
		again := reportInterval
		if n.core.raft.State() == raft.Leader {
			if !brought && n.standaloneState != nil && n.bootstrap.nodeMeta().ImportPending {
				brought = n.importStandaloneState(ctx)
			}
			if n.fsm.bytes.Load() > 32<<20 {
				_ = n.core.await(ctx, n.core.raft.Snapshot()) // it is tried again, and raft logs it
			}
			if n.applyTransferPolicy(ctx) {
				again = max(2*n.Heartbeat()/election.HeartbeatsPerTimeout, 40*time.Millisecond)
			}
			n.updateMembership(ctx)
			n.raiseLevel(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(again)):
		case <-changed: // who is eligible, for one
		case <-view: // who is drained
		case <-lease:
		}
	}
}

// applyTransferPolicy transfers the address if another should have it, and reports whether to look
// again soon. A leader that can not hold it does so at once: nobody has it meanwhile.
func (n *raftNode) applyTransferPolicy(ctx context.Context) (again bool) {
	p := &n.transferPolicy
	// What is not applied yet may say that this node is not drained any more.
	if l := n.Lease(); !l.Valid || !l.CaughtUp || n.exiting.Load() {
		return false
	}
	s, why := n.transferCriteria()
	serves, gain := !s.Own.IsZero() && !s.MustMove, !s.MustMove
	best := n.successor()
	if p.ShouldPreempt(time.Now(), n.preemptor(best.ID), n.peerList.Load().preempt) && !s.Prefers(best.Capacity) {
		s.MustMove, gain, why = true, false, "another has a better priority"
	}
	if !s.Prefers(best.Capacity) && n.membership().selfUnlisted() {
		s.MustMove, gain, why = true, false, "not listed any more"
	}
	if !s.Prefers(best.Capacity) {
		p.LargerSince = time.Time{}
		return !serves // somebody may come who can hold it
	}
	// While nothing is held here a move costs nothing, and nobody is waited for.
	serves = serves && (!gain || n.isHolding())
	if gain && serves && !p.IsSustained(time.Now(), n.Heartbeat()) {
		return true
	}
	to := p.Successor(time.Now(), best.ID, serves, func() string {
		if c := n.successorExcept(p.InBackoff); s.Prefers(c.Capacity) {
			return c.ID
		}
		return ""
	})
	if to != "" && !serves {
		to = n.readySuccessor(ctx, to)
	}
	if to == "" {
		return true
	}
	if gain && serves {
		n.recordCapacityMove(n.core.raft.CurrentTerm())
	}
	n.log.Info("transferring the address", "reason", why, "member", n.label(to))
	switch err := n.transferLeadership(ctx, to, why); {
	case err != nil && !n.Lease().Valid:
		return true // the lease is over, so nothing stays here
	case err != nil:
		n.log.Warn("transfer of the address failed", "reason", why, "err", err)
		pause := max(time.Second, 2*n.Heartbeat())
		if !serves {
			pause = n.Heartbeat() // there may be no other, and nobody has the address
		}
		p.RecordFailure(to, time.Now().Add(pause))
		return true
	}
	// It may be back at once, when there is nobody else who can have it.
	p.ClearFailures()
	p.NotBefore = time.Now().Add(n.Heartbeat() / 2)
	return true
}

// importStandaloneState makes the state of the single node that this one was the cluster's, where
// an older version has bootstrapped it without, and did not come to that. It reports whether that
// is done. See bootstrapRaft.
func (n *raftNode) importStandaloneState(ctx context.Context) bool {
	if n.machine.View().Index == 0 {
		// Raft takes no state before it has applied who the members are.
		short, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		if n.core.await(short, n.core.raft.Barrier(time.Second)) != nil {
			return false // it is tried again
		}
		meta, state := &raft.SnapshotMeta{Version: 1, Size: int64(len(n.standaloneState.bytes))}, io.NopCloser(bytes.NewReader(n.standaloneState.bytes))
		err := n.core.await(ctx, raftFuture(func() error { return n.core.raft.Restore(meta, state, 10*time.Second) }))
		if err != nil {
			n.log.Error("the state of the single node is not in the cluster yet", "err", err)
			return false
		}
		n.log.Info("the state of the single node is the cluster's now", "state", n.standaloneState.what)
	}
	if err := n.bootstrap.updateMeta(func(p *storage.NodeMeta) { p.ImportPending = false }); err != nil {
		n.log.Warn("node.json could not be written", "err", err)
	}
	return true
}

// capacityOf tells how many of the addresses a node could hold, and why not all.
func (n *Node) capacityOf(id string) (election.Capacity, string) {
	if n.View().Drained(id) {
		return election.Capacity{}, "drained"
	}
	if c := n.core.Load(); c != nil && id == c.id {
		o := n.report()
		return o.capacity(), o.Why
	}
	h := n.lastReport(id)
	switch {
	case !n.isAlive(h):
		return election.Capacity{}, "it does not answer"
	case h.hello.Witness:
		return election.Capacity{}, "witness"
	}
	return h.capacity(), h.Why
}

// successorMaxLag is how many entries a successor may be behind: it has to get them before
// it can lead, and nobody has the address meanwhile.
const successorMaxLag = 1024

// successor is the node that should have the address if this one should not: of those
// that can hold most the one that can take it over at once, and has the best rank.
// The zero candidate is nobody.
func (n *raftNode) successor() election.Candidate {
	return n.successorExcept(func(string, time.Time) bool { return false })
}

// successorExcept is the best one of those that are not to be left alone now.
func (n *raftNode) successorExcept(not func(id string, now time.Time) bool) (best election.Candidate) {
	last, now := n.core.raft.LastIndex(), time.Now()
	for _, id := range election.Voters(n.core.raft) {
		if id == n.core.id || not(id, now) {
			continue
		}
		c, _ := n.capacityOf(id)
		if c.IsZero() {
			continue
		}
		h := n.lastReport(id)
		slow := h.Applied+successorMaxLag < last || !n.core.peers.connected(id)
		o := election.Candidate{ID: id, Capacity: c, Lagging: slow, Rank: h.rank()}
		if best.ID == "" || o.Compare(best) < 0 {
			best = o
		}
	}
	return best
}

// transferCriteria is what this node weighs that leads, and why it does not hold everything.
func (n *raftNode) transferCriteria() (s election.TransferCriteria, why string) {
	drained, disk := n.View().Drained(n.core.id), n.DiskFault()
	n.mu.Lock()
	defer n.mu.Unlock()
	s.Own, why = n.ownCapacity()
	s.InCooldown = time.Now().Before(n.capacityMoves.CooldownEnd())
	switch {
	case drained:
		s.MustMove, why = true, "drained"
	case disk != nil:
		s.MustMove, why = true, disk.Error()
	case n.impaired != "":
		s.MustMove, why = true, n.impaired
	}
	return s, why
}

// HasBetterHolder reports whether the addresses should go to another node rather than come
// here, now that this one leads: one that can hold more than SetCapacity has said, or
// as many where this node should not have them. Who did not take them a moment ago
// does not count, and nobody does after a wait in vain: a node's last report outlives it
// by a second or more.
func (n *Node) HasBetterHolder() bool {
	c := n.core.Load()
	if c == nil || n.transferPolicy.NobodyReady.Load() == c.raft.CurrentTerm() {
		return false
	}
	s, _ := n.withRaft(c).transferCriteria()
	return s.Prefers(n.withRaft(c).successorExcept(n.transferPolicy.InBackoff).Capacity)
}

// isHolding reports whether this node has the addresses.
func (n *Node) isHolding() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.holder.Holding
}

// recordCapacityMove remembers that the addresses move for a gain, and tells the others before
// one of them leads.
func (n *raftNode) recordCapacityMove(term uint64) {
	n.mu.Lock()
	n.capacityMoves = n.capacityMoves.Add(election.CapacityMove{Term: term, At: time.Now()})
	n.mu.Unlock()
	n.core.peers.pushReport()
}

// preemptor is what this node, which leads, sees of another.
func (n *raftNode) preemptor(id string) election.Preemptor {
	last := n.core.raft.LastIndex()
	h := n.lastReport(id)
	above := h.heard() && h.rank().Compare(n.core.elector.OwnRank()) < 0
	return election.Preemptor{ID: id, Since: h.eligibleSince, Ready: above && !h.eligibleSince.IsZero() && h.Applied+learnerLag >= last && n.core.peers.connected(id)}
}

// readySuccessor waits until a node can take over the address that this leader can not
// hold, and returns it; empty: none for now. Changes of the state go on until then.
func (n *raftNode) readySuccessor(ctx context.Context, best string) string {
	term, last := n.core.raft.CurrentTerm(), n.core.raft.LastIndex()
	isReady := func(id string) bool {
		return n.core.elector.LogOf(id, term).Index >= last && n.core.elector.AckedWithin(id, n.Heartbeat())
	}
	w := election.SuccessorWait{
		Moment:  n.Heartbeat() / 8,
		Timeout: n.Heartbeat(),
		Leads:   func() bool { return n.core.elector.Lease().Valid },
		IsReady: isReady,
		Other: func() election.Candidate {
			return n.successorExcept(func(id string, now time.Time) bool { return !isReady(id) || n.transferPolicy.InBackoff(id, now) })
		},
	}
	capacity, _ := n.capacityOf(best)
	to := w.Run(ctx, election.Candidate{ID: best, Capacity: capacity})
	if to == "" {
		n.transferPolicy.NobodyReady.Store(term)
	} else {
		n.transferPolicy.NobodyReady.Store(0)
	}
	return to
}
