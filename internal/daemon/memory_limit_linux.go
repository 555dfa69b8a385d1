package daemon

import (
	"golang.org/x/sys/unix"

	"pen/internal/host/cgroup"
)

// memoryLimit returns the memory available to this process and its sockets, in bytes: that of the
// machine, or a lower cgroup limit. 0 means unknown.
func memoryLimit() int64 {
	var info unix.Sysinfo_t
	var most int64
	if unix.Sysinfo(&info) == nil {
		most = int64(info.Totalram) * int64(info.Unit)
	}
	if least := cgroup.MemoryLimit(); least > 0 && (most == 0 || least < most) {
		return least
	}
	return most
}
