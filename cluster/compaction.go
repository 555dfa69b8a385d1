package cluster

import (
	"context"
	"time"
)

// A snapshot replaces the log before it. Every node takes one by the count of entries; the leader
// also by their size, since one entry may hold a batch of many clients.
const (
	snapshotEntries  = 2048             // entries since the last snapshot
	snapshotInterval = 30 * time.Second // how often raft compares the count
	snapshotBytes    = 32 << 20         // of commands since the last snapshot
	trailingEntries  = 512              // stay in the log, so that a follower that lags needs no snapshot
)

// compactIfLarge takes a snapshot if the log has grown by snapshotBytes.
func (c *raftCore) compactIfLarge(ctx context.Context, f *fsm) {
	if f.bytes.Load() > snapshotBytes {
		_ = c.await(ctx, c.raft.Snapshot()) // raft logs a failure; the next round retries
	}
}
