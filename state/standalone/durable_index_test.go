package standalone

import (
	"os"
	"path/filepath"
	"testing"
)

// TestLostLog: a log that is gone, or ends earlier than it did, is no new one and no crash.
func TestLostLog(t *testing.T) {
	const help = "restore the files from a copy; to go on with what is there, remove reached beside them"
	for name, c := range map[string]struct {
		harm func(t *testing.T, dir string, log []byte)
		want []string
		left int // the last command, when somebody has decided to go on
	}{
		"removed": {func(t *testing.T, dir string, _ []byte) { must(t, os.Remove(filepath.Join(dir, firstLog))) }, []string{firstLog, "the log had reached command 9, and ends with command 0 now", help}, 0},
		"cut between two records": {
			func(t *testing.T, dir string, log []byte) { write(t, dir, firstLog, log[:records(t, log)[5]]) },
			[]string{firstLog, "the log had reached command 9, and ends with command 5 now", help},
			5,
		},
		"cut within a record": {
			func(t *testing.T, dir string, log []byte) { write(t, dir, firstLog, log[:records(t, log)[5]-3]) },
			[]string{firstLog, "the log had reached command 9, and ends with command 4 now", help},
			4,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir, log := directory(t, 9)
			c.harm(t, dir, log)
			refused(t, dir, c.want...)
			refused(t, dir, c.want...) // the first refusal has changed nothing
			must(t, os.Remove(filepath.Join(dir, durableIndexName)))
			s := open(t, dir)
			if got := int(s.View().Index); got != c.left {
				t.Errorf("it goes on after command %d, want %d", got, c.left)
			}
			closeStore(t, s)
		})
	}
}

// A directory that an early release has stored has no such file, or one that is behind the log.
func TestDurableIndexMayBeMissingOrBehind(t *testing.T) {
	dir, _ := directory(t, 3)
	old := read(t, dir, durableIndexName)
	must(t, os.Remove(filepath.Join(dir, durableIndexName)))
	s := open(t, dir)
	propose(t, s, 4, 6)
	closeStore(t, s)
	write(t, dir, durableIndexName, old)
	s = open(t, dir)
	if got := s.View().Index; got != 6 {
		t.Errorf("the state after command %d, want 6", got)
	}
	closeStore(t, s)
	write(t, dir, durableIndexName, []byte("pen state 1 7 sum 00000000\n"))
	refused(t, dir, durableIndexName+": it is damaged")
}
