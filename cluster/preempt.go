package cluster

import "pen/cluster/internal/election"

// preemptor describes a node for election.TransferPolicy.ShouldPreempt, which applies the preempt
// delay; applyTransferPolicy then transfers. The node is ready to preempt if it outranks this
// leader, and is eligible, caught up and connected.
func (n *raftNode) preemptor(id string) election.Preemptor {
	last := n.core.raft.LastIndex()
	h := n.peers.get(id)
	above := h.heard() && h.rank().Compare(n.core.elector.OwnRank()) < 0
	return election.Preemptor{ID: id, Since: h.eligibleSince, Ready: above && !h.eligibleSince.IsZero() && h.Applied+learnerLag >= last && n.core.peers.connected(id)}
}
