package storage

import (
	"fmt"
	"syscall"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/test/lib/tier"
)

// A node stops, or its disk does, while raft is in the middle of a change. Whichever operation is
// the last, the log opens again, as it was before or after, and takes entries.
func TestLogOpensAfterAStopAtEveryStep(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	const before = 10
	for _, c := range []struct {
		name   string
		change func(Log) error
		after  uint64 // the last index
	}{
		{"append", func(l Log) error { return l.StoreLog(entry(before+1, 1)) }, before + 1},
		{"cut the end", func(l Log) error { return l.DeleteRange(9, before) }, 8},
		{"cut the beginning", func(l Log) error { return l.DeleteRange(1, 4) }, before},
		{"cut all", func(l Log) error { return l.DeleteRange(1, before) }, 0},
	} {
		for step, done := 0, false; !done; step++ {
			done = true
			t.Run(fmt.Sprintf("%s/%d", c.name, step), func(t *testing.T) {
				dir := t.TempDir()
				open := func() (Log, *Health) {
					t.Helper()
					h := NewHealth(dir, quiet())
					l, err := OpenLog(dir, h, hclog.NewNullLogger())
					must(t, err)
					return l, h
				}
				l, h := open()
				for i := range uint64(before) {
					must(t, l.StoreLog(entry(i+1, 1)))
				}
				left := step
				h.Inject = func(_, _ string, do func() error) error {
					if left--; left < 0 {
						h.Close()
						return syscall.EIO
					}
					return do()
				}
				done = c.change(l) == nil
				must(t, l.Close())

				l, _ = open()
				last, err := l.LastIndex()
				must(t, err)
				if last != c.after && (done || last != before) {
					t.Errorf("the log ends with entry %d, want %d, or %d if the change failed", last, c.after, before)
				}
				must(t, l.StoreLog(entry(last+1, 2)))
				must(t, l.Close())

				l, _ = open()
				defer l.Close()
				must(t, l.GetLog(last+1, new(raft.Log)))
			})
		}
	}
}

// Raft may start again in the same process, with the log that is open.
func TestTheEndOfRaftDoesNotInterruptATruncation(t *testing.T) {
	dir := t.TempDir()
	h := NewHealth(dir, quiet())
	l, err := OpenLog(dir, h, hclog.NewNullLogger())
	must(t, err)
	defer l.Close()
	for i := range uint64(10) {
		must(t, l.StoreLog(entry(i+1, 1)))
	}
	h.Inject = func(_, _ string, do func() error) error {
		h.Close()
		return do()
	}
	must(t, l.DeleteRange(9, 10))
	if err := l.DeleteRange(8, 8); err == nil {
		t.Error("a truncation began after the end")
	}
	h.Inject = nil
	h.Reset()
	must(t, l.StoreLog(entry(9, 2)))
}
