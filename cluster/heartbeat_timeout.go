package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"pen/cluster/internal/storage"
	"pen/internal/wait"
)

// HeartbeatTimeout is the heartbeat timeout that this node has now.
func (n *Node) HeartbeatTimeout() time.Duration { return time.Duration(n.timeout.Load()) }

// SetHeartbeatTimeout changes Config.HeartbeatTimeout. A longer timeout binds this node's vote at once, a shorter
// one only after the leader has confirmed it; DESIGN.md explains why.
func (n *Node) SetHeartbeatTimeout(hb time.Duration) error {
	if err := checkHeartbeat(hb); err != nil {
		return err
	}
	n.timeoutMu.Lock()
	defer n.timeoutMu.Unlock()
	// Persist a longer timeout before any leader can rely on it.
	longest := max(n.longestTimeout, hb)
	if n.store.Meta.Load().Heartbeat < longest {
		if err := n.rememberTimeout(longest); err != nil {
			return err
		}
	}
	n.longestTimeout = longest
	n.timeout.Store(int64(hb))
	if c := n.core.Load(); c != nil {
		c.elector.SetTimeout(hb)
	}
	n.announce()
	return nil
}

// AwaitHeartbeatTimeout waits until the leader has confirmed the timeout from SetHeartbeatTimeout, and returns
// "". If ctx ends first it returns the leader's name; an older version never confirms.
func (n *Node) AwaitHeartbeatTimeout(ctx context.Context) string {
	for {
		leader, _ := n.Leader()
		if c := n.core.Load(); c == nil || leader == "" || c.elector.KnowsTimeout(leader) {
			return ""
		}
		if !wait.Sleep(ctx, transferPoll) {
			return cmp.Or(n.lastReport(leader).hello.Name, leader)
		}
	}
}

func checkHeartbeat(hb time.Duration) error {
	if hb < MinHeartbeat || hb > MaxHeartbeat {
		return fmt.Errorf("heartbeat timeout %s is outside %s..%s", hb, MinHeartbeat, MaxHeartbeat)
	}
	return nil
}

// forgetTimeout lowers the persisted timeout from a previous process's longer one, once that
// process's acknowledgements have expired. If this process dies earlier, the next must still
// withhold its vote for the longer time.
func (n *Node) forgetTimeout(ctx context.Context) {
	if !wait.Sleep(ctx, time.Until(n.startedAt.Add(n.startupSilence))) {
		return
	}
	n.timeoutMu.Lock()
	defer n.timeoutMu.Unlock()
	if n.store.Meta.Load().Heartbeat == n.longestTimeout {
		return
	}
	if err := n.rememberTimeout(n.longestTimeout); err != nil {
		n.log.Warn("node.json could not be written", "err", err) // the next start only waits longer than needed
	}
}

func (n *Node) rememberTimeout(hb time.Duration) error {
	return n.store.Meta.Update(func(m *storage.NodeMeta) { m.Heartbeat = hb })
}
