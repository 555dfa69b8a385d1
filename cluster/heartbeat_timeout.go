package cluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"pen/cluster/internal/storage"
)

// Heartbeat is the heartbeat timeout that this node has now.
func (n *Node) Heartbeat() time.Duration { return time.Duration(n.timeout.Load()) }

// SetHeartbeat changes Config.Heartbeat. A longer time counts at once for what this node promises, a shorter
// one when the leader has confirmed it; DESIGN.md has why.
func (n *Node) SetHeartbeat(hb time.Duration) error {
	if err := checkHeartbeat(hb); err != nil {
		return err
	}
	n.timeoutMu.Lock()
	defer n.timeoutMu.Unlock()
	// The disk knows of a longer promise before anybody can count on it.
	longest := max(n.longestTimeout, hb)
	if n.bootstrap.nodeMeta().Heartbeat < longest {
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

// AwaitHeartbeat waits until a shorter time of SetHeartbeat counts, or ctx ends. It returns the name of the
// leader that has not confirmed it: one of an earlier version never does. Empty: it counts.
func (n *Node) AwaitHeartbeat(ctx context.Context) string {
	for {
		leader, _ := n.Leader()
		if c := n.core.Load(); c == nil || leader == "" || c.elector.KnowsTimeout(leader) {
			return ""
		}
		select {
		case <-ctx.Done():
			return cmp.Or(n.lastReport(leader).hello.Name, leader)
		case <-time.After(transferPoll):
		}
	}
}

func checkHeartbeat(hb time.Duration) error {
	if hb < MinHeartbeat || hb > MaxHeartbeat {
		return fmt.Errorf("heartbeat timeout %s is outside %s..%s", hb, MinHeartbeat, MaxHeartbeat)
	}
	return nil
}

// forgetTimeout lets the disk forget the longer timeout of an earlier process, when nothing counts any more that
// it has acknowledged. Until then this process may die, and the next one has to be silent for as long.
func (n *Node) forgetTimeout(ctx context.Context) {
	select {
	case <-time.After(time.Until(n.startedAt.Add(n.startupSilence))):
	case <-ctx.Done():
		return
	}
	n.timeoutMu.Lock()
	defer n.timeoutMu.Unlock()
	if n.bootstrap.nodeMeta().Heartbeat == n.longestTimeout {
		return
	}
	if err := n.rememberTimeout(n.longestTimeout); err != nil {
		n.log.Warn("node.json could not be written", "err", err) // the next start is silent for longer than it must
	}
}

func (n *Node) rememberTimeout(hb time.Duration) error {
	return n.bootstrap.updateMeta(func(m *storage.NodeMeta) { m.Heartbeat = hb })
}
