package yield

import (
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// CPU lets other threads that want the processor have it: those of the data plane,
// while there is work on a command with thousands of clients. The scheduler would let
// that go on for its fair share, 0.2 to 3 ms. It costs 0.3 microseconds when nobody
// wants the processor.
//
// On a machine that is busy with other things each of them has its share first, which
// takes dozens of milliseconds. So there is as much time for the work as for the rests.
func CPU() {
	begin := time.Since(processStart)
	if begin < time.Duration(noYieldUntil.Load()) {
		return
	}
	_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
	end := time.Since(processStart)
	noYieldUntil.Store(int64(end + (end - begin)))
}

var (
	processStart = time.Now()
	noYieldUntil atomic.Int64 // until when nobody rests again, since began
)
