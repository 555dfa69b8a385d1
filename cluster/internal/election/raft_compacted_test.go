package election

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestARequestIsTrimmedOnlyToACommittedFirstEntry(t *testing.T) {
	// request is an AppendEntries request: the entries after prev, up to last.
	type request struct{ prev, prevTerm, last, commit uint64 }
	for _, c := range []struct {
		name             string
		first, committed uint64 // of the local log, whose entries are of term 2
		sent, want       request
	}{
		{"it begins before the log", 5, 6, request{2, 1, 8, 7}, request{5, 2, 8, 7}},
		{"it begins just before the log", 5, 5, request{4, 1, 8, 7}, request{5, 2, 8, 7}},
		{"it commits more than it carries", 5, 6, request{2, 1, 7, 9}, request{5, 2, 7, 7}},
		{"it ends before the log", 5, 6, request{2, 1, 4, 9}, request{5, 2, 5, 5}},
		{"it begins in the log", 5, 6, request{6, 3, 8, 9}, request{6, 3, 8, 9}},
		{"it follows the first entry, whose term raft compares", 5, 6, request{5, 3, 8, 9}, request{5, 3, 8, 9}},
		{"the first entry is not committed", 5, 4, request{2, 1, 8, 7}, request{2, 1, 8, 7}},
		{"nothing is compacted", 1, 6, request{0, 0, 8, 7}, request{0, 0, 8, 7}},
	} {
		log := raft.NewInmemStore()
		log.StoreLogs(logEntries(2, c.first, 9))
		q := &raft.AppendEntriesRequest{
			PrevLogEntry:      c.sent.prev,
			PrevLogTerm:       c.sent.prevTerm,
			Entries:           logEntries(3, c.sent.prev+1, c.sent.last),
			LeaderCommitIndex: c.sent.commit,
		}
		skipCompacted(q, log, c.committed)
		expect(t, c.name, request{q.PrevLogEntry, q.PrevLogTerm, q.PrevLogEntry + uint64(len(q.Entries)), q.LeaderCommitIndex}, c.want)
	}
}

func TestAFollowerAcceptsEntriesThatItHasCompacted(t *testing.T) {
	withNode(t, nodeSetup{passive: true}, func(t *testing.T, n *testNode) {
		q := raft.AppendEntriesRequest{Term: 2, PrevLogEntry: 1, PrevLogTerm: 1, Entries: logEntries(2, 2, 6), LeaderCommitIndex: 6}
		n.must(n.b.sendAppend(q))
		n.must(n.disk.DeleteRange(1, 4))
		expect(t, "error", n.b.sendEntries(2, 8), nil)
		expect(t, "last index", n.raft.LastIndex(), 8)
	})
}
