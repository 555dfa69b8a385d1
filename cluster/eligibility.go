package cluster

import (
	"slices"

	"pen/cluster/internal/election"
)

// SetEligible says whether this node could hold all addresses or none, and why not.
func (n *Node) SetEligible(ok bool, reason string) { n.SetCapacity(election.Capacity{All: ok}, reason) }

// SetCapacity sets how many of the addresses this node could hold now, and why not all. The caller
// ignores the disk, which this package monitors itself.
func (n *Node) SetCapacity(c election.Capacity, reason string) {
	n.mu.Lock()
	same := n.capacity == c && n.ineligibleReason == reason
	n.capacity, n.ineligibleReason = c, reason
	n.mu.Unlock()
	if same {
		return
	}
	if k := n.core.Load(); k != nil {
		k.elector.WakeLoop()
	}
	n.announce()
}

// ownCapacity returns what this node could hold, ignoring its disk, and why not all addresses. It
// is called with mu held.
func (n *Node) ownCapacity() (election.Capacity, string) {
	if why := n.staleReason(); why != "" {
		return election.Capacity{}, why
	}
	if n.peerList.Load().self.Witness {
		return election.Capacity{}, "witness"
	}
	return n.capacity, n.ineligibleReason
}

// Impaired returns the reason last given to SetImpaired.
func (n *Node) Impaired() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.impaired
}

// SetImpaired sets why this node should leave the addresses to any node that can hold as many;
// empty: it is not impaired. An impaired node still takes them if no other node can.
func (n *Node) SetImpaired(why string) {
	n.mu.Lock()
	same := n.impaired == why
	n.impaired = why
	n.mu.Unlock()
	if !same {
		n.announce()
	}
}

// HasPossibleHolder reports whether another voter is alive that is neither drained nor a witness,
// whether or not it is eligible right now.
func (n *Node) HasPossibleHolder() bool {
	c := n.core.Load()
	return c != nil && slices.ContainsFunc(election.Voters(c.raft), func(id string) bool {
		return id != c.id && !n.View().Drained(id) && n.isPossibleHolder(id)
	})
}

// isPossibleHolder reports whether a node is alive and not a witness.
func (n *Node) isPossibleHolder(id string) bool {
	h := n.lastReport(id)
	return n.isAlive(h) && !h.hello.Witness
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
