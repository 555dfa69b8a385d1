package cluster

import (
	"context"
	"errors"
	"time"

	"pen/cluster/internal/election"
)

// applyTransferPolicy decides the automatic transfers: when this leader is drained, impaired,
// unlisted or has a failed disk, when another node can hold more addresses, or for preemption. It
// reports whether to check again soon. A leader that can not hold the addresses transfers without
// delay, since no node serves them meanwhile.
func (n *raftNode) applyTransferPolicy(ctx context.Context) (again bool) {
	p := &n.transfers.policy
	// An entry that is not applied yet may undrain this node.
	if l := n.Lease(); !l.Valid || !l.CaughtUp || n.transfers.exiting.Load() {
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
		return !serves // a successor may turn up
	}
	// While this node holds nothing a move breaks no connections, so it is not delayed.
	serves = serves && (!gain || n.own.load().holder.Holding)
	if gain && serves && !p.IsSustained(time.Now(), n.HeartbeatTimeout()) {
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
	plan := transferPlan{to: to, why: why}
	if !serves {
		plan.needless = func() bool { return n.hasRecovered(s.Own, to) }
	} else if gain {
		n.recordCapacityMove(n.core.raft.CurrentTerm())
	}
	n.log.Info("transferring the address", "reason", why, "member", n.label(to))
	switch err := n.transferLeadership(ctx, plan); {
	case errors.Is(err, errCalledOff):
		n.log.Info("transfer of the address called off: its reason is gone", "reason", why)
		return true
	case err != nil && !n.Lease().Valid:
		return true // the lease has ended, so this node holds nothing
	case err != nil:
		n.log.Warn("transfer of the address failed", "reason", why, "err", err)
		pause := max(time.Second, 2*n.HeartbeatTimeout())
		if !serves {
			pause = n.HeartbeatTimeout() // it may be the only candidate, and no node has the address
		}
		p.RecordFailure(to, time.Now().Add(pause))
		return true
	}
	// The leadership may come straight back if no other node can hold the address.
	p.ClearFailures()
	p.NotBefore = time.Now().Add(n.HeartbeatTimeout() / 2)
	return true
}

// hasRecovered reports whether this leader can hold more than before, and no longer prefers the
// successor. It may then have taken the addresses, and a transfer would cut its first connections.
// Only capacity counts: a slow disk looks healthy after each write, such as the transfer's barrier.
func (n *raftNode) hasRecovered(before election.Capacity, successor string) bool {
	now, _ := n.transferCriteria()
	c, _ := n.capacityOf(successor)
	return now.Own.Compare(before) > 0 && !now.Prefers(c)
}

// transferCriteria returns this leader's side of the comparison with a successor, and why it can
// not or should not hold all addresses.
func (n *raftNode) transferCriteria() (s election.TransferCriteria, why string) {
	own := n.own.load()
	s.Own, why = n.ownCapacity(own)
	s.InCooldown = time.Now().Before(n.MoveCooldownEnd())
	switch disk := n.DiskFault(); {
	case n.View().Drained(n.core.id):
		s.MustMove, why = true, "drained"
		if !own.holder.Holding {
			s.Own = election.Capacity{} // it takes none, so any other node is better
		}
	case disk != nil:
		s.MustMove, why = true, disk.Error()
	case own.impaired != "":
		s.MustMove, why = true, own.impaired
	}
	return s, why
}

// HasBetterHolder reports whether this leader should pass the addresses on instead of taking them:
// another node can hold more, or as many while this node should not hold them. Nodes to which a
// transfer has just failed do not count, and none does once readySuccessor has timed out in this
// term: a dead node's last report stays valid for a second or more.
func (n *Node) HasBetterHolder() bool {
	r := n.withRaft()
	if r == nil || n.transfers.policy.NobodyReady.Load() == r.core.raft.CurrentTerm() {
		return false
	}
	s, _ := r.transferCriteria()
	return s.Prefers(r.successorExcept(n.transfers.policy.InBackoff).Capacity)
}

// recordCapacityMove records a transfer to a node that can do more, and reports it to the others so
// that the next leader observes the cooldown.
func (n *raftNode) recordCapacityMove(term uint64) {
	n.transfers.capacityMoves.update(func(m *election.CapacityMoves) { *m = m.Add(election.CapacityMove{Term: term, At: time.Now()}) })
	n.core.peers.pushReport()
}

// MoveCooldownEnd returns the end of the cooldown after a move to a better holder. Until then, held
// addresses do not move for that reason again.
func (n *Node) MoveCooldownEnd() time.Time { return n.transfers.capacityMoves.load().CooldownEnd() }

// preemptor describes a node for election.TransferPolicy.ShouldPreempt, which applies the preempt
// delay; applyTransferPolicy then transfers. The node is ready to preempt if it outranks this
// leader, and is eligible, caught up and connected.
func (n *raftNode) preemptor(id string) election.Preemptor {
	last := n.core.raft.LastIndex()
	h := n.peers.get(id)
	above := h.heard() && h.rank().Compare(n.core.elector.OwnRank()) < 0
	return election.Preemptor{ID: id, Since: h.eligibleSince, Ready: above && !h.eligibleSince.IsZero() && h.Applied+learnerLag >= last && n.core.peers.connected(id)}
}
