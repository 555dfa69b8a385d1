package cluster

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/internal/ticks"
)

// leaderLoop runs the periodic work. Every node updates its state level and gossip metadata. The
// leader also triggers snapshots by size, applies the transfer policy, updates the membership and
// raises the state level.
func (n *raftNode) leaderLoop(ctx context.Context) {
	var imported bool
	for {
		n.persistLevel()
		n.updateLevelDelay(time.Now())
		changed, lease, view := n.Changed(), n.core.elector.WatchLease(), n.Watch()
		o := n.report()
		n.gossip.SetMeta(transport.Meta{Version: n.cfg.Version, Digest: n.digest.Load(), Applied: o.Applied, Eligible: o.Eligible, Reason: o.Why})
		again := reportInterval
		if n.core.raft.State() == raft.Leader {
			if !imported && n.bootstrap.standaloneState != nil && n.store.Meta.Load().ImportPending {
				imported = n.importStandaloneState(ctx)
			}
			n.compactIfLarge(ctx)
			if n.applyTransferPolicy(ctx) {
				again = max(2*n.HeartbeatTimeout()/election.HeartbeatsPerTimeout, 40*time.Millisecond)
			}
			n.updateMembership(ctx)
			n.raiseLevel(ctx)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(again)):
		case <-changed: // such as a node's eligibility
		case <-view: // such as a drain
		case <-lease:
		}
	}
}
