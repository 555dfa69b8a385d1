package standalone

import (
	"testing"

	"pen/state"
)

func TestTheLogGrowsWithTheSnapshotUpToItsBound(t *testing.T) {
	for _, tt := range []struct {
		snapshot, log int64
		want          bool
	}{
		{0, minLogSize, false},
		{0, minLogSize + 1, true},
		{30 << 20, 30 << 20, false},
		{30 << 20, 31 << 20, true},
		{1 << 30, maxLogSize, false},
		{1 << 30, 64<<20 - state.MaxCommand, true}, // the next command could exceed the manual's bound
	} {
		s := &Store{minLogSize: minLogSize, files: &files{tail: &segment{end: tt.log}}}
		s.files.snapshot.size = tt.snapshot
		if got := s.needsSnapshot(); got != tt.want {
			t.Errorf("a log of %d bytes after a snapshot of %d is compacted: got %t, want %t", tt.log, tt.snapshot, got, tt.want)
		}
	}
}
