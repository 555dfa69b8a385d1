package standalone

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"pen/state"
)

func apply(t *testing.T, s *Store, c state.Command) {
	t.Helper()
	res, err := s.Propose(t.Context(), c)
	must(t, errors.Join(err, res.Err))
}

// A successor has the state that the other process had when it let go of the directory, with what
// it was told meanwhile, and writes it where the other one did.
func TestSuccessorTakesOverTheDirectory(t *testing.T) {
	dir := t.TempDir()
	old := open(t, dir)
	for i := range 5 {
		apply(t, old, command(i+1))
	}
	var later []state.Command
	snap := old.Follow(func(c state.Command) { later = append(later, c) })
	var b bytes.Buffer
	if _, err := snap.WriteTo(&b); err != nil {
		t.Fatal(err)
	}
	snap.Release()
	successor, err := OpenSuccessor(dir, &b, quiet())
	if err != nil {
		t.Fatal(err)
	}
	for i := 5; i < 8; i++ {
		apply(t, old, command(i+1))
	}
	if err := successor.Attach(); err == nil || !strings.Contains(err.Error(), "in use by process") {
		t.Errorf("attached while the other process has the directory: %v", err)
	}
	for _, c := range later {
		apply(t, successor, c)
	}
	if err := old.Detach(); err != nil {
		t.Fatal(err)
	}
	apply(t, old, command(9)) // in memory
	if err := successor.Attach(); err != nil {
		t.Fatal(err)
	}
	wantState(t, successor, 8)
	if err := old.Attach(); err == nil {
		t.Error("two processes have the directory")
	}
	if err := old.Close(); err != nil {
		t.Error(err)
	}
	apply(t, successor, command(9))
	if err := successor.Close(); err != nil {
		t.Fatal(err)
	}
	wantState(t, open(t, dir), 9)
}

// Where the successor fails, the directory goes back to who had it, with what happened meanwhile.
func TestDirectoryComesBack(t *testing.T) {
	dir := t.TempDir()
	s := open(t, dir)
	apply(t, s, command(1))
	if err := s.Detach(); err != nil {
		t.Fatal(err)
	}
	apply(t, s, command(2))
	if err := s.Attach(); err != nil {
		t.Fatal(err)
	}
	apply(t, s, command(3))
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	wantState(t, open(t, dir), 3)
}
