package web

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// dropVanished has the kernel close a connection whose peer takes nothing for as long as an answer may take. Else it
// tries for a quarter of an hour, and keeps what it could not deliver.
func dropVanished(c syscall.Conn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(answerTime.Milliseconds())) // the peer may have gone
		})
	}
}
