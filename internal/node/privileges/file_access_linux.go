package privileges

import (
	"runtime"

	"golang.org/x/sys/unix"
)

// RunAs runs f with the user's file permissions, to test what will be possible after Become. A nil
// user is the current one.
func (u *User) RunAs(f func()) {
	if u == nil {
		f()
		return
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // never unlocked: the thread ends with the goroutine
		if u.switchThread() == nil {
			f()
		}
	}()
	<-done
}

// switchThread makes this thread the user, and no other: package syscall would change them all.
func (u *User) switchThread() error {
	gid := uint32(u.GID)
	for _, call := range [][4]uintptr{
		{unix.SYS_SETGROUPS, 0, 0, 0},
		{unix.SYS_SETRESGID, uintptr(gid), uintptr(gid), uintptr(gid)},
		{unix.SYS_SETRESUID, uintptr(u.UID), uintptr(u.UID), uintptr(u.UID)},
	} {
		if _, _, e := unix.RawSyscall(call[0], call[1], call[2], call[3]); e != 0 {
			return e
		}
	}
	return nil
}

// IsKernelDir reports whether dir is on procfs, sysfs or cgroup2, where root passes access checks
// but can not create files.
func IsKernelDir(dir string) bool {
	var fs unix.Statfs_t
	if unix.Statfs(dir, &fs) != nil {
		return false
	}
	kind := uint32(fs.Type)
	return kind == unix.PROC_SUPER_MAGIC || kind == unix.SYSFS_MAGIC || kind == unix.CGROUP2_SUPER_MAGIC
}
