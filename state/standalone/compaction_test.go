package standalone

import (
	"bytes"
	"errors"
	"os"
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
		s := &Store{machine: state.New(), minLogSize: minLogSize, files: &files{tail: &segment{end: tt.log}}}
		s.files.snapshot.size = tt.snapshot
		if got := s.needsSnapshot(); got != tt.want {
			t.Errorf("a log of %d bytes after a snapshot of %d is compacted: got %t, want %t", tt.log, tt.snapshot, got, tt.want)
		}
	}
}

func TestAHigherLevelIsInASnapshotAtOnce(t *testing.T) {
	dir := t.TempDir()
	s, err := Open(dir, quiet())
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, level := range []state.Level{state.NewestLevel - 1, state.NewestLevel} {
		if _, err := s.Propose(t.Context(), state.Command{Ops: []state.Op{state.SetLevel{Level: level}}}); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(s.files.path(s.View().Index, snapshotSuffix))
		m := state.New()
		if err := errors.Join(err, m.Restore(bytes.NewReader(file))); err != nil || m.View().Level() != level {
			t.Errorf("the snapshot has level %d, %v; want %d", m.View().Level(), err, level)
		}
		if s.needsSnapshot() {
			t.Errorf("at level %d, another snapshot is due", level)
		}
	}
}
