package cluster

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
)

// onNewerGeneration handles a peer from a later generation of this cluster, which was therefore
// recovered without this node. This node is stale from now on: it holds no address, even after a
// restart or with a majority.
//
// A node that was never a member has no conflicting state, and adopts the later generation instead.
func (n *Node) onNewerGeneration(peer transport.Hello) {
	p := n.store.Meta.Load()
	if peer.Formation != p.Formation || peer.Generation <= max(p.Generation, n.newerGeneration.Load()) {
		return
	}
	news := false
	err := n.store.Meta.Update(func(p *storage.NodeMeta) {
		if news = peer.Generation > max(p.Generation, n.newerGeneration.Load()); news {
			p.NewerGeneration = peer.Generation
			n.newerGeneration.Store(peer.Generation)
		}
	})
	if err != nil {
		n.log.Warn("node.json could not be written", "err", err)
	}
	if !news {
		return
	}
	if n.neverMember() {
		n.triggerRaftRestart()
		return
	}
	n.log.Error("the cluster was recovered without this node, which holds no address any more: stop pen here, remove "+transport.WipeHint+", start it again",
		"generation", transport.GenerationNumber(p.Generation), "recovered", transport.GenerationNumber(peer.Generation), "member", peer.Name, "addr", peer.Addr)
	n.announce()
}

// triggerRaftRestart makes joinAndRun stop raft and start it again from the disk.
func (n *Node) triggerRaftRestart() { n.restartRaft.Send() }

// neverMember reports whether this node has joined only in its metadata: it has adopted a
// formation, but has received no entries and has never voted.
func (n *Node) neverMember() bool {
	p := n.store.Meta.Load()
	has, err := raft.HasExistingState(n.store.Log, n.store.Log, n.store.Snapshots)
	return err == nil && !has && !p.BootstrapPending && !p.ImportPending && !p.RecoverPending
}

// adoptGeneration moves a node that was never a member to the newer generation. Raft must be
// stopped, so that nothing from the old generation can arrive.
func (n *Node) adoptGeneration() error {
	if n.newerGeneration.Load() == 0 || !n.neverMember() {
		return nil
	}
	err := n.store.Meta.Update(func(p *storage.NodeMeta) {
		p.Generation, p.NewerGeneration = n.newerGeneration.Load(), 0
		n.newerGeneration.Store(0)
	})
	if err != nil {
		return err
	}
	p := n.store.Meta.Load()
	n.log.Info("joining the cluster as it was recovered", "formation", p.Formation, "generation", transport.GenerationNumber(p.Generation))
	n.mux.SetFormation(p.Formation, p.Generation)
	return nil
}

// staleReason explains that the cluster was recovered without this node; empty: it was not.
func (n *Node) staleReason() string {
	later := n.newerGeneration.Load()
	if later == 0 {
		return ""
	}
	return fmt.Sprintf("the cluster was recovered without it, generation %d: remove %s, start it again", transport.GenerationNumber(later), transport.WipeHint)
}

// errStale is staleReason as an error, or nil.
func (n *Node) errStale() error {
	if why := n.staleReason(); why != "" {
		return errors.New("this node is not part of the cluster: " + why)
	}
	return nil
}
