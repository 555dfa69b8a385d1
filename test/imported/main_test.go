//go:build linux

package imported

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

var (
	firstSeed = flag.Uint64("seed", 0, "play this seed instead of the fixed ones; with -seeds, the first of them")
	newSeeds  = flag.Int("seeds", 0, "play this many seeds in a row, from -seed or a random one")
	otherPen  = flag.String("pen", "", "the absolute path of the pen to test, instead of this checkout's")
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

func pen(t *testing.T) string {
	if *otherPen != "" {
		return *otherPen
	}
	return rig.Pen(t)
}

// patience bounds every wait. Only a failing test uses it up.
const patience = 40 * time.Second

// eventually reports whether cond comes true. It counts its steps instead of reading a clock, so a
// stall of the machine uses up only one of them.
func eventually(cond func() bool) bool {
	const step = 100 * time.Millisecond
	for range patience / step {
		if cond() {
			return true
		}
		time.Sleep(step)
	}
	return false
}

// runPen runs pen to its end, and fails the test at an exit status above worst.
func runPen(t *testing.T, dir string, worst int, args ...string) (stdout, stderr string) {
	t.Helper()
	var out, complaints strings.Builder
	cmd := exec.CommandContext(t.Context(), pen(t), args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = dir, &out, &complaints
	err := cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code < 0 || code > worst {
		t.Fatalf("pen %s: %v\n%s%s", strings.Join(args, " "), err, &out, &complaints)
	}
	return out.String(), complaints.String()
}
