package cluster

import (
	"context"
	"time"

	"pen/internal/base/wait"
)

// A snapshot replaces the log before it. Every node takes one by the count of entries and by their size,
// since one entry may hold a whole revision. The log is largest when a snapshot is due, and then within
// 64 MiB: what the last one left, which is at most state.MaxCommand; snapshotBytes and the command that
// exceeds them; a partly used file of 8 MiB at each end; and 2 MiB for the entries' frames. No entry waits
// for a snapshot, so those that arrive until it is written come on top.
const (
	snapshotEntries  = 2048             // entries since the last snapshot
	snapshotInterval = 30 * time.Second // how often raft compares the count
	snapshotBytes    = 14 << 20         // of commands since the last snapshot
	snapshotRetry    = 5 * time.Second

	// These stay in the log, so that a follower that lags needs no snapshot.
	trailingEntries = 512
	trailingBytes   = 8 << 20
)

// compactLoop takes a snapshot whenever the log has grown by snapshotBytes, until ctx ends.
func (c *raftCore) compactLoop(ctx context.Context, f *fsm) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.grown:
		}
		for f.needsSnapshot() && ctx.Err() == nil {
			if c.await(ctx, raftFuture(func() error { return c.raft.Snapshot().Error() })) != nil { // raft logs it
				wait.Sleep(ctx, snapshotRetry)
			}
		}
	}
}
