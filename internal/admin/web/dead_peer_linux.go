package web

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// setDeadPeerTimeout sets TCP_USER_TIMEOUT, so that the kernel closes a connection whose peer
// acknowledges nothing for answerTime. By default it would retransmit for 15 minutes and keep the
// data.
func setDeadPeerTimeout(c syscall.Conn) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(answerTime.Milliseconds())) // the peer may have gone
		})
	}
}
