package preflight

import (
	"fmt"
	"runtime"
	"time"

	"pen/internal/config"
	"pen/internal/host/cgroup"
	"pen/internal/node/self"
)

// SmallCPUQuota says why the CPU quota of this process is too small for the `timing` of l, and what
// to do about it. Both are empty if it is not, or if this node never holds a lease.
func SmallCPUQuota(l *config.Local) (what, fix string) {
	if !l.Clustered() || !l.HasHolder() {
		return "", ""
	}
	if what, fix = judgeQuota(cgroup.CPUQuota(), runtime.NumCPU(), l.Timing()); what == "" || self.Witness(l) {
		return "", ""
	}
	return what, fix
}

func judgeQuota(q cgroup.Quota, cpus int, heartbeat time.Duration) (what, fix string) {
	// A lease lasts half the heartbeat timeout and is renewed after a fifth, so it outlasts a stall of
	// three tenths.
	stall, outlasted := q.Stall(cpus), heartbeat*3/10
	if stall <= outlasted {
		return "", ""
	}
	fix = "remove the quota, and limit pen to a set of CPUs instead"
	if name := config.TimingOfAtLeast(stall * 10 / 3); name != "" {
		fix = fmt.Sprintf("use `timing %s` on all nodes, or %s", name, fix)
	}
	return fmt.Sprintf("a CPU quota of %.3g of %d CPUs can stop pen for %d ms at a time, and with this timing a lease outlasts only %d ms",
		q.Share(), cpus, stall.Milliseconds(), outlasted.Milliseconds()), fix
}

func cpuQuotaProblems(s *subject) []config.Problem {
	if what, fix := SmallCPUQuota(s.local); what != "" {
		return problem("timing", fmt.Errorf("%s: %s", what, fix))
	}
	return nil
}
