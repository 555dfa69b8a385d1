package program

import (
	"math"
	"os/exec"
	"runtime"

	"golang.org/x/sys/unix"
)

// startIsolated starts a program that inherits nothing. What a service manager hands over
// (descriptors, systemd's AmbientCapabilities) is for this process.
func startIsolated(cmd *exec.Cmd) error {
	// What Go opens is closed anyway. Before Linux 5.11 there is no such call.
	_ = unix.CloseRange(3, math.MaxUint32, unix.CLOSE_RANGE_CLOEXEC)
	// The new process has the ambient capabilities of the thread that makes it, and the thread
	// itself needs none. An old kernel has none either.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	_ = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_CLEAR_ALL, 0, 0, 0)
	return cmd.Start()
}

func endWithParent(cmd *exec.Cmd) { cmd.SysProcAttr.Pdeathsig = unix.SIGKILL }
