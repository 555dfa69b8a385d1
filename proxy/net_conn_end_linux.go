package proxy

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// unackedBytesOf returns how many bytes that were written to a connection its peer has not
// acknowledged.
func unackedBytesOf(conn net.Conn) (n int) {
	if raw := rawOf(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) { n = unackedBytes(int32(fd)) })
	}
	return n
}

// undelivered reports whether the peer has yet to acknowledge some of the data written to conn. It
// is false if the peer is gone.
func undelivered(conn net.Conn, _ time.Time) (yes bool) {
	if raw := rawOf(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			look := []unix.PollFd{{Fd: int32(fd)}} // errors and hang-ups are always reported
			n, _ := unix.Poll(look, 0)             // fails when it is interrupted
			yes = n <= 0 && unackedBytes(int32(fd)) > 0
		})
	}
	return yes
}

// hasPeerEnded reports whether the peer of a connection has ended its stream, or the connection is closed.
func hasPeerEnded(conn net.Conn) (yes bool) {
	raw := rawOf(conn)
	if raw == nil {
		return false
	}
	err := raw.Control(func(fd uintptr) {
		n, _ := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}, 0)
		yes = n > 0
	})
	return yes || err != nil
}
