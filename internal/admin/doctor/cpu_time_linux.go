package doctor

import (
	"runtime"
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime calls run and returns the CPU time that it took, in the process and in the kernel.
// Elapsed time would make every check look costly on a busy machine.
func cpuTime(run func()) time.Duration {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var before, after unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &before) // every kernel has this clock
	run()
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &after)
	return time.Duration(after.Nano() - before.Nano())
}
