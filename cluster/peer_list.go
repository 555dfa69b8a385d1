package cluster

import (
	"errors"
	"net/netip"
	"slices"
	"time"

	"pen/cluster/internal/election"
)

// peerList is the list of peers in this node's configuration.
type peerList struct {
	peers   []Peer
	self    Peer // this node's entry; the last one if it is no longer listed
	preempt time.Duration
}

// errNotJoined refuses a new list before the node has joined: the list decides who bootstraps, and
// two lists could yield two clusters.
var errNotJoined = errors.New("this node is not part of a cluster yet, and the list that it was started with is the one that it forms it by")

// SetPeers replaces Config.Peers and Config.Preempt while the node runs. The lease
// is not touched. This node's own address stays what it is, also if it is not
// listed any more; its priority and whether it is a witness follow the list.
//
// Raft's members follow the list of the node that leads, see Node.updateMembership. It
// is an error before the node is part of a cluster; nothing has changed then.
func (n *Node) SetPeers(peers []Peer, preempt time.Duration) error {
	c := n.core.Load()
	if c == nil {
		return errNotJoined
	}
	now := &peerList{peers: slices.Clone(peers), self: n.peerList.Load().self, preempt: preempt}
	var addrs []netip.Addr
	var ends []netip.AddrPort
	for _, p := range peers {
		addrs, ends = append(addrs, p.Addr.Addr()), append(ends, p.Addr)
		if p.Addr == n.cfg.Self {
			now.self = p
		}
	}
	n.peerList.Store(now)
	n.mux.SetPeers(append(addrs, n.cfg.Self.Addr()), int32(now.self.Priority), now.self.Witness)
	n.gossip.SetPeers(ends)
	c.elector.SetRank(election.Rank{Witness: now.self.Witness, Priority: now.self.Priority})
	c.peers.refreshPeers()
	n.announce()
	return nil
}
