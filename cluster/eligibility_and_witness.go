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
	was := n.own.update(func(s *ownStatus) { s.capacity, s.ineligibleReason = c, reason })
	if was.capacity == c && was.ineligibleReason == reason {
		return
	}
	if k := n.core.Load(); k != nil {
		k.elector.WakeLoop()
	}
	n.announce()
}

// ownCapacity returns what this node could hold, ignoring its disk, and why not all addresses.
func (n *Node) ownCapacity(own ownStatus) (election.Capacity, string) {
	if why := n.generation.staleReason(); why != "" {
		return election.Capacity{}, why
	}
	if n.peerList.Load().self.Witness {
		return election.Capacity{}, "witness"
	}
	return own.capacity, own.ineligibleReason
}

// Impaired returns the reason last given to SetImpaired.
func (n *Node) Impaired() string { return n.own.load().impaired }

// SetImpaired sets why this node should leave the addresses to any node that can hold as many;
// empty: it is not impaired. An impaired node still takes them if no other node can.
func (n *Node) SetImpaired(why string) {
	if was := n.own.update(func(s *ownStatus) { s.impaired = why }); was.impaired != why {
		n.announce()
	}
}

// HasPossibleHolder reports whether another voter is alive that is neither drained nor a witness,
// whether or not it is eligible right now.
func (n *Node) HasPossibleHolder() bool {
	c := n.core.Load()
	return c != nil && slices.ContainsFunc(election.Voters(c.raft), func(id string) bool {
		p := n.peers.get(id)
		return id != c.id && p.alive() && !p.hello.Witness && !n.View().Drained(id)
	})
}
