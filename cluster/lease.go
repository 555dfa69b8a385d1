package cluster

import "pen/cluster/internal/election"

// Lease is this node's lease as it is now. Until moves on without notice.
func (n *Node) Lease() election.Lease {
	c := n.core.Load()
	if c == nil || n.newerGeneration.Load() != 0 {
		return election.Lease{}
	}
	l := c.elector.Lease()
	n.mu.Lock()
	defer n.mu.Unlock()
	l.CaughtUp = l.Term != 0 && n.leaders.own.Term == l.Term && n.leaders.own.Applied > 0
	return l
}

// LeaseRenewed has something when Until of the lease has moved on since it was last read. It
// is for one reader.
func (n *Node) LeaseRenewed() <-chan struct{} { return n.leaseRenewed }
