package sysmon

import (
	"syscall"
	_ "unsafe" // for go:linkname
)

// Blocking makes a system call that is expected to sleep. It frees the caller's P at once, whereas
// syscall.Syscall6 keeps it for up to 10 ms, until the monitor takes it away. Further arguments of
// the call are zero.
//
// Without a P the stack must not grow, and the race detector must not run.
//
//go:uintptrescapes
//go:nosplit
//go:norace
func Blocking(trap, a1, a2, a3, a4 uintptr) (uintptr, syscall.Errno) {
	entersyscallblock()
	r, _, err := syscall.RawSyscall6(trap, a1, a2, a3, a4, 0, 0)
	exitsyscall()
	return r, err
}

// The runtime keeps these two available to other modules: see go.dev/issue/67401.

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()
