package cluster

import (
	"fmt"

	"pen/cluster/internal/storage"
	"pen/internal/standalone"
)

// A node with an empty directory joins a running cluster in these steps:
//
//  1. It queries the listed nodes (bootstrap.run). If one belongs to a cluster, join records
//     that cluster in the metadata.
//  2. Its raft starts without members, and waits. joinWaitLoop logs what for.
//  3. The leader receives its report and finds it in the leader's own peer list. It adds the node
//     as a learner, which gets the log but has no vote, and promotes it to voter when it has
//     caught up. That side is in membership_changes.go.

// join records in the metadata that this node belongs to the peer's cluster.
func (f *bootstrap) join(target *bootstrapPeer) error {
	if f.standaloneState != nil {
		return f.errLeftOut(target)
	}
	f.log.Info("joining the cluster", "formation", target.Formation, "member", target.Addr)
	return f.meta.Update(func(n *storage.NodeMeta) {
		n.Formation, n.Generation, n.Promise = target.Formation, target.Generation, nil
	})
}

// errLeftOut is the error for a node that would lose its standalone state by joining.
func (f *bootstrap) errLeftOut(by *bootstrapPeer) error {
	return fmt.Errorf("this node has the state of a single node in %s (%s), but the cluster was formed without it: %s is part of formation %s; "+
		"nothing was deleted; either remove %s and %s from %s, and this node joins without that state, "+
		"or stop all nodes, take the directory cluster out of the data_dir of each of them and start all together, and the cluster begins with that state",
		f.standaloneState.dir, f.standaloneState.what, by.Addr, by.Formation, standalone.LogFiles, standalone.SnapshotFiles, f.standaloneState.dir)
}
