package transport

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// retransmitLinearly has the kernel repeat a lost segment at equal intervals for the first six
// times. With doubling intervals a connection stays silent after a partition for up to as long as
// that has lasted. The kernel applies it only while few segments are in flight, so a snapshot
// still backs off. Accepted sockets inherit it from their listener.
func retransmitLinearly(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// A kernel that refuses, as a sandbox's may, only recovers later.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_THIN_LINEAR_TIMEOUTS, 1)
	})
}
