package program

import (
	"fmt"
	"os"
	"strings"
)

// resetOOMScore makes a process one like any other when the kernel needs memory: a child is
// as safe from that as pen, else, and what runs beside both goes first. Where /proc
// is missing it stays as it is.
func resetOOMScore(pid int) { resetOOMScoreIn("/proc", pid) }

func resetOOMScoreIn(proc string, pid int) {
	own, err := os.ReadFile(proc + "/self/oom_score_adj")
	if err != nil || !strings.HasPrefix(string(own), "-") {
		return // nothing to take back, and lowering it would need a capability
	}
	_ = os.WriteFile(fmt.Sprintf("%s/%d/oom_score_adj", proc, pid), []byte("0"), 0)
}
