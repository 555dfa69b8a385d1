package storage

import (
	"testing"

	"github.com/hashicorp/raft"
)

func TestBoundedLog(t *testing.T) {
	for _, tt := range []struct {
		name        string
		size        int
		snapshot    uint64
		from, to    uint64 // to delete, of 100 entries
		first, last uint64 // that remain
		cached      int
	}{
		{"small entries", 10, 100, 1, 99, 51, 100, cachedEntries},
		{"large entries", 1 << 20, 100, 1, 99, 93, 100, 4},
		{"each exceeds the bounds", 9 << 20, 100, 1, 99, 100, 100, 1},
		{"and the last may be uncommitted", 9 << 20, 99, 1, 99, 99, 100, 1},
		{"an earlier snapshot", 1 << 20, 20, 1, 20, 20, 100, 4},
		{"a conflict", 10, 0, 99, 100, 1, 98, cachedEntries - 2},
		{"the leader's snapshot", 10, 200, 1, 100, 0, 0, 0},
	} {
		snapshots := raft.NewInmemSnapshotStore()
		_, err := snapshots.Create(1, tt.snapshot, 1, raft.Configuration{}, 0, nil)
		must(t, err)
		log, data := Bound(raft.NewInmemStore(), snapshots, &raft.Config{TrailingLogs: 50}, 8<<20), make([]byte, tt.size)
		for i := uint64(1); i <= 100; i++ {
			log.StoreLog(&raft.Log{Index: i, Data: data})
		}
		if err := log.DeleteRange(tt.from, tt.to); err != nil {
			t.Fatal(err)
		}
		for i := uint64(1); i <= 100; i++ {
			var l raft.Log
			if got, want := log.GetLog(i, &l) == nil && l.Index == i, tt.first <= i && i <= tt.last; got != want {
				t.Errorf("%s: has entry %d: %v, want %v", tt.name, i, got, want)
			}
		}
		if got := len(log.(*boundedLog).cached); got != tt.cached {
			t.Errorf("%s: %d entries in memory, want %d", tt.name, got, tt.cached)
		}
	}
}
