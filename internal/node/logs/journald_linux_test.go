package logs

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// The journal gets the level of a line, and no time: it has its own.
func TestJournaldGetsLevels(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "journal"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	s := info.Sys().(*syscall.Stat_t)
	t.Setenv("JOURNAL_STREAM", fmt.Sprintf("%d:%d", s.Dev, s.Ino))
	l := NewOutput(f, 1)
	l.Logger.Info("one", "a", 1)
	l.Logger.Warn("two")
	l.Logger.Error("three")
	l.Logger.Debug("four")
	got, err := os.ReadFile(f.Name())
	if want := "<6>one a=1\n<4>two\n<3>three\n<7>four\n"; err != nil || string(got) != want {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
	t.Setenv("JOURNAL_STREAM", "1:2")
	if ToJournald(f) {
		t.Error("another stream counts as the journal")
	}
}
