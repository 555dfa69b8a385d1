package cluster

import (
	"fmt"

	"pen/cluster/internal/storage"
	"pen/internal/standalone"
)

// A node with an empty directory comes into a cluster that runs in these steps:
//
//  1. It asks the listed nodes who they are (bootstrap.run). One of them is part of a
//     cluster: join writes down which.
//  2. Its raft begins without members, and waits. joinWaitLoop tells people for whom.
//  3. The leader hears it, and finds it in its own list of peers. It takes it in as a learner,
//     which gets the log but has no vote, and gives it a vote when it has caught up
//     (updateMembership, by what nextFor says).

// join makes this node part of the cluster of another.
func (f *bootstrap) join(whom *bootstrapPeer) error {
	if f.standaloneState != nil {
		return f.errLeftOut(whom)
	}
	f.log.Info("joining the cluster", "formation", whom.Formation, "member", whom.Addr)
	return f.updateMeta(func(n *storage.NodeMeta) { n.Formation, n.Generation, n.Promise = whom.Formation, whom.Generation, nil })
}

// errLeftOut says that this node can not join without losing what it has.
func (f *bootstrap) errLeftOut(by *bootstrapPeer) error {
	return fmt.Errorf("this node has the state of a single node in %s (%s), but the cluster was formed without it: %s is part of formation %s; "+
		"nothing was deleted; either remove %s and %s from %s, and this node joins without that state, "+
		"or stop all nodes, take the directory cluster out of the data_dir of each of them and start all together, and the cluster begins with that state",
		f.standaloneState.dir, f.standaloneState.what, by.Addr, by.Formation, standalone.LogFiles, standalone.SnapshotFiles, f.standaloneState.dir)
}
