package daemon

import (
	"io/fs"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// memoryLimit returns the memory available to this process and its sockets, in bytes: that of the
// machine, or a lower cgroup limit. 0 means unknown.
func memoryLimit() int64 {
	var info unix.Sysinfo_t
	var most int64
	if unix.Sysinfo(&info) == nil {
		most = int64(info.Totalram) * int64(info.Unit)
	}
	if least := cgroupLimit(os.DirFS("/")); least > 0 && (most == 0 || least < most) {
		return least
	}
	return most
}

// cgroupLimit returns the lowest memory limit of this process's cgroups and their ancestors, or 0.
func cgroupLimit(root fs.FS) (least int64) {
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(groups)) {
		parts := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(parts) < 3 {
			continue
		}
		top, file := "sys/fs/cgroup", "memory.max"
		if parts[0] != "0" || parts[1] != "" {
			if parts[1] != "memory" {
				continue
			}
			top, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes" // cgroup v1
		}
		for group := path.Join("/", parts[2]); ; group = path.Dir(group) {
			b, err := fs.ReadFile(root, path.Join(top, group, file))
			n, bad := strconv.ParseInt(strings.TrimSpace(string(b)), 10, 64)
			if err == nil && bad == nil && n > 0 && (least == 0 || n < least) {
				least = n
			}
			if group == "/" {
				break
			}
		}
	}
	return least
}
