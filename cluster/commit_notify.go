package cluster

import (
	"context"
	"sync"
	"time"

	"pen/internal/base/wait"

	"github.com/hashicorp/raft"
)

// A follower applies an entry once it learns that the entry is committed. Raft's leader sends the
// commit index with the next entries, or after CommitTimeout, and a short CommitTimeout would keep
// an idle cluster busy. So the leader sends the commit index at once if no entry follows.

const (
	// commitNotifyDelay is how long the leader waits for further entries, which would carry the commit
	// index, before it sends that index by itself.
	commitNotifyDelay = time.Millisecond
	// commitNotifyTimeout limits the time for sending the commit index to one follower. The next
	// AppendEntries makes up for a notification that is lost.
	commitNotifyTimeout = 100 * time.Millisecond
)

// commitNotifyLoop sends the commit index to the followers until ctx ends.
func (c *raftCore) commitNotifyLoop(ctx context.Context, applied *wait.Broadcast) {
	var sending sync.WaitGroup
	defer sending.Wait()
	for pause := commitNotifyDelay; ; pause *= 4 {
		moved := applied.Next()
		var again <-chan time.Time
		// Entries in flight carry the commit index, or trigger the next notification.
		if c.raft.State() == raft.Leader && c.raft.CommitIndex() == c.raft.LastIndex() {
			sending.Wait()
			for _, s := range c.servers() {
				if pause < commitNotifyTimeout && c.lacksEntries(string(s.ID)) {
					// The commit did not wait for this follower's acknowledgement, so look again soon.
					again = time.After(pause)
				}
				if q := c.commitUpdateFor(string(s.ID)); q != nil {
					sending.Go(func() { c.sendCommitIndex(ctx, s, q) })
				}
			}
		}
		select {
		case <-moved:
			pause = commitNotifyDelay
		case <-again:
		case <-ctx.Done():
			return
		}
		if !wait.Sleep(ctx, commitNotifyDelay) {
			return
		}
	}
}

// lacksEntries reports whether a follower has yet to acknowledge a committed entry.
func (c *raftCore) lacksEntries(id string) bool {
	return id != c.id && c.elector.LogOf(id, c.raft.CurrentTerm()).Index < c.raft.CommitIndex()
}

// commitUpdateFor returns the request that tells a follower the commit index, or nil if none is to be
// sent. The request is an empty AppendEntries placed after the last entry that the follower is known to
// have, so the follower can not treat any later entry as committed.
func (c *raftCore) commitUpdateFor(id string) *raft.AppendEntriesRequest {
	if id == c.id {
		return nil
	}
	term := c.raft.CurrentTerm()
	has := c.elector.LogOf(id, term)
	last, committed := has.Index, min(c.raft.CommitIndex(), has.Index)
	if committed <= has.Committed {
		return nil
	}
	var l raft.Log
	if c.logs.GetLog(last, &l) != nil {
		return nil // raft's next AppendEntries carries the commit index
	}
	self := []byte(c.trans.LocalAddr())
	return &raft.AppendEntriesRequest{
		ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(c.id), Addr: self,
		Term: term, PrevLogEntry: last, PrevLogTerm: l.Term, LeaderCommitIndex: committed,
	}
}

func (c *raftCore) sendCommitIndex(ctx context.Context, to raft.Server, q *raft.AppendEntriesRequest) {
	ctx, cancel := context.WithTimeout(ctx, commitNotifyTimeout)
	defer cancel()
	_ = c.await(ctx, raftFuture(func() error {
		return c.trans.AppendEntries(to.ID, to.Address, q, &raft.AppendEntriesResponse{})
	}))
}
