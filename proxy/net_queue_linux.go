package proxy

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// watchEnd closes left when the peer sends EOF. The connection must not be read until stop has
// returned.
func watchEnd(conn net.Conn) (left <-chan struct{}, stop func()) {
	gone, done := make(chan struct{}), make(chan struct{})
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return gone, func() {}
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return gone, func() {}
	}
	go func() {
		defer close(done)
		if raw.Read(hasEnded) == nil { // called each time the socket becomes readable
			close(gone)
		}
	}()
	return gone, func() {
		_ = conn.SetReadDeadline(expiredDeadline)
		<-done
		_ = conn.SetReadDeadline(time.Time{})
	}
}

// hasEnded reports whether the peer has sent EOF, even if unread data precedes it.
func hasEnded(fd uintptr) bool {
	p := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(p, 0)
	return err == nil && n > 0
}
