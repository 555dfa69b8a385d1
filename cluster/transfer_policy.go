package cluster

import (
	"context"
	"time"

	"pen/cluster/internal/election"
)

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

// MoveCooldownEnd is until when addresses that are held stay where they are, although another
// node could do more with them: they have moved for that lately.
func (n *Node) MoveCooldownEnd() time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.capacityMoves.CooldownEnd()
}
