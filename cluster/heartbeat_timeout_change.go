package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster/internal/storage"
	"pen/internal/base/wait"
)

// heartbeatTimeout is this node's heartbeat timeout. The longest timeout that this process has had is
// kept on the disk, for the next process to honour.
type heartbeatTimeout struct {
	meta *storage.MetaFile
	// startupSilence is how long this process withholds its vote after its start. A leader's lease may
	// still rest on the previous process's acknowledgements, which were given under that process's
	// timeout. It is zero for a new node.
	startupSilence time.Duration
	current        atomic.Int64
	onChange       func(time.Duration) // gets each new heartbeat timeout; called with mu held, so in order

	mu      sync.Mutex    // held while the timeout changes; guards what follows
	longest time.Duration // the longest heartbeat timeout that this process has had
}

func newHeartbeatTimeout(hb time.Duration, d *storage.Dir, onChange func(time.Duration)) (*heartbeatTimeout, error) {
	t := &heartbeatTimeout{meta: d.Meta, onChange: onChange}
	if d.Existed {
		t.startupSilence = max(hb, d.Meta.Load().Heartbeat)
	}
	return t, t.set(hb)
}

func (t *heartbeatTimeout) get() time.Duration { return time.Duration(t.current.Load()) }

// set changes the timeout. A longer one is persisted before any leader can rely on it.
func (t *heartbeatTimeout) set(hb time.Duration) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	longest := max(t.longest, hb)
	if err := t.meta.Update(func(m *storage.NodeMeta) { m.Heartbeat = max(m.Heartbeat, longest) }); err != nil {
		return err
	}
	t.longest = longest
	t.current.Store(int64(hb))
	t.onChange(hb)
	return nil
}

// forgetPrevious lowers the persisted timeout from a previous process's longer one, once that
// process's acknowledgements have expired. If this process dies earlier, the next must still
// withhold its vote for the longer time.
func (t *heartbeatTimeout) forgetPrevious(ctx context.Context, startedAt time.Time) error {
	if !wait.Sleep(ctx, time.Until(startedAt.Add(t.startupSilence))) {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.meta.Update(func(m *storage.NodeMeta) { m.Heartbeat = t.longest })
}

// HeartbeatTimeout is the heartbeat timeout that this node has now.
func (n *Node) HeartbeatTimeout() time.Duration { return n.timeout.get() }

// SetHeartbeatTimeout changes Config.HeartbeatTimeout. The time for which this node withholds its vote
// grows at once with a longer timeout. With a shorter timeout it shrinks only after the leader has
// confirmed the change; DESIGN.md explains why.
func (n *Node) SetHeartbeatTimeout(hb time.Duration) error {
	if err := checkHeartbeat(hb); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(n.running, syncTimeout)
	defer cancel()
	// Check the disk first, or the caller would hang with a stalled disk.
	if !n.store.CheckSync(ctx) {
		return errors.New("the disk of data_dir does not take writes; reload when it does")
	}
	return n.timeout.set(hb)
}

func (n *Node) onTimeoutChange(hb time.Duration) {
	if c := n.core.Load(); c != nil {
		c.elector.SetTimeout(hb)
	}
	n.core.announce()
}

// AwaitHeartbeatTimeout waits until the leader has confirmed the timeout from SetHeartbeatTimeout,
// and returns "". Without a leader it returns "" at once. If ctx ends first it returns the leader's
// name.
func (n *Node) AwaitHeartbeatTimeout(ctx context.Context) string {
	for {
		leader, _ := n.Leader()
		if c := n.core.Load(); c == nil || leader == "" || c.elector.KnowsTimeout(leader) {
			return ""
		}
		if !wait.Sleep(ctx, transferPoll) {
			return cmp.Or(n.peers.get(leader).hello.Name, leader)
		}
	}
}

func checkHeartbeat(hb time.Duration) error {
	if hb < MinHeartbeat || hb > MaxHeartbeat {
		return fmt.Errorf("heartbeat timeout %s is outside %s..%s", hb, MinHeartbeat, MaxHeartbeat)
	}
	return nil
}
