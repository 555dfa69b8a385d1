package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
)

// removal tells a node that it is no member any more.
type removal struct {
	By string `json:"by"`
}

// Remove takes a node, by name, id or address, out of the cluster now. By is who
// wants it, for the record. Any node can be asked. One that leads transfers the addresses
// first. It is an error, unless force is set, if those who are heard would be no
// majority of the voters that are left.
//
// A node that is still listed comes back when it is started again or, where it
// did not hear of its removal, when it is heard again.
func (n *Node) Remove(ctx context.Context, by, node string, force bool) error {
	m, err := n.findMember(node)
	if err != nil {
		return fmt.Errorf("remove: %w", err)
	}
	if err := n.atLeader(ctx, forwardedRequest{Remove: true, To: m.ID.String(), By: by, Force: force}); err != nil {
		return fmt.Errorf("remove %s: %w", m.label(), err)
	}
	return nil
}

// removeMember is Remove for a leader.
func (n *raftNode) removeMember(ctx context.Context, who ident.ID, by string, force bool) error {
	m := n.membership()
	i := m.server(who.String())
	voters, living := m.countWithout(raft.ServerID(who.String()))
	switch {
	case i < 0:
		return errors.New("it is not part of the cluster")
	case who.String() == n.core.id:
		return errors.New("it leads: transfer first")
	case voters == 0:
		return errors.New("it is the only one that votes")
	case m.servers[i].Suffrage == raft.Voter && !m.hasQuorumWithout(m.servers[i].ID) && !force:
		return fmt.Errorf("of the %d voters that would be left %d are heard, which is no majority, and nobody would hold the address; force does it nevertheless", voters, living)
	}
	// Before raft does it: who is heard and no member would be taken in again.
	var before ident.ID
	n.updatePeer(who, func(p *peer) { before, p.removed = p.removed, p.hello.Boot })
	if err := n.core.await(ctx, n.core.raft.RemoveServer(m.servers[i].ID, 0, proposeTimeout)); err != nil {
		n.updatePeer(who, func(p *peer) { p.removed = before })
		if errors.Is(err, raft.ErrNotLeader) {
			return errNotLeading
		}
		return errors.New(raftErrorText(err))
	}
	n.log.Warn("member removed", "member", n.label(who.String()), "id", who, "by", by)
	if !n.core.peers.sendRemoval(ctx, who.String(), removal{By: by}) {
		n.updatePeer(who, func(p *peer) { p.removed = ident.ID{} }) // it comes back when it is heard again
	}
	n.signalChange()
	return nil
}

// sendRemoval tells a node that it was removed, for as long as there is a peer connection to it
// and ctx has not ended. It reports whether there was one: without it the node does not know.
func (p *peerConns) sendRemoval(ctx context.Context, id string, r removal) bool {
	for {
		p.mu.Lock()
		k := p.conns[id]
		p.mu.Unlock()
		if k == nil {
			return false
		}
		once, cancel := context.WithTimeout(ctx, p.elector.Timeout())
		_, err := p.call(once, k, message{Removed: &r})
		cancel()
		if err == nil {
			return true
		}
		select {
		case <-time.After(leaderRetry):
		case <-ctx.Done():
			return true // perhaps
		}
	}
}

// onRemoved notes that this node was removed.
func (n *Node) onRemoved(r removal) {
	by := transport.ReasonText(r.By)
	if by == "" {
		by = "another node"
	}
	n.mu.Lock()
	was := n.removedBy
	n.removedBy, n.removedAt = by, time.Now()
	n.mu.Unlock()
	if was != "" {
		return
	}
	n.log.Warn("this node was removed from the cluster; it takes part again when it is started again and listed, otherwise stop it", "by", by)
	n.announce()
}

// clearRemoval ends a removal of which this node has heard too late, as after a pause of
// its process: a leader speaks to members only, and one has spoken since.
func (n *raftNode) clearRemoval() {
	n.mu.Lock()
	late := n.removedBy != "" && n.core.raft.LastContact().After(n.removedAt.Add(2*n.Heartbeat()))
	if late {
		n.removedBy = ""
	}
	n.mu.Unlock()
	if !late {
		return
	}
	n.log.Info("this node is a member of the cluster again")
	n.announce()
}

// explainRemoved says of those who are absent that they were removed.
func (n *Node) explainRemoved(members []MemberStatus) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range members {
		m := &members[i]
		by := n.peers[m.ID].RemovedBy
		if m.Self {
			by = n.removedBy
		}
		if m.Role == roleAbsent && by != "" {
			m.Why = removedBy(by)
		}
	}
}

func removedBy(by string) string {
	return "removed by " + by + "; it takes part again when it is started again"
}
