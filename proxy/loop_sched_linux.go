package proxy

import (
	"time"

	"golang.org/x/sys/unix"
)

// loopSlice is the time slice that a loop's thread requests from the kernel. A thread with a short
// slice runs soon after it wakes up, ahead of this process's other threads, which would keep the
// CPU for 3 ms. Its CPU share stays the same. (sched_setattr(2) for SCHED_OTHER, Linux 6.12 and
// later; 0.1 ms is the minimum.)
const loopSlice = 100 * time.Microsecond

// requestShortSlice requests loopSlice for the calling thread. It has no effect on an older kernel,
// or where it is not permitted.
func requestShortSlice() {
	attr, err := unix.SchedGetAttr(0, 0)
	if err != nil || attr.Policy != unix.SCHED_NORMAL && attr.Policy != unix.SCHED_BATCH {
		return
	}
	attr.Runtime = uint64(loopSlice)
	_ = unix.SchedSetAttr(0, attr, 0)
}
