package rawconn

import (
	"net"
	"time"

	"golang.org/x/sys/unix"
)

// Unacked returns how many bytes that were written to a connection its peer has not
// acknowledged.
func Unacked(conn net.Conn) (n int) {
	if raw := Of(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) { n = unacked(fd) })
	}
	return n
}

// Undelivered reports whether the peer has yet to acknowledge some of the data written to conn. It
// is false if the peer is gone.
func Undelivered(conn net.Conn, _ time.Time) (yes bool) {
	if raw := Of(conn); raw != nil {
		_ = raw.Control(func(fd uintptr) {
			look := []unix.PollFd{{Fd: int32(fd)}} // errors and hang-ups are always reported
			n, _ := unix.Poll(look, 0)             // fails when it is interrupted
			yes = n <= 0 && unacked(fd) > 0
		})
	}
	return yes
}

// PeerEnded reports whether the peer of a connection has ended its stream, or the connection is
// closed.
func PeerEnded(conn net.Conn) (yes bool) {
	raw := Of(conn)
	if raw == nil {
		return false
	}
	err := raw.Control(func(fd uintptr) { yes = hasEnded(fd) })
	return yes || err != nil
}

// WatchEnd closes left when the peer sends EOF. The connection must not be read until stop has
// returned.
func WatchEnd(conn net.Conn) (left <-chan struct{}, stop func()) {
	gone, done := make(chan struct{}), make(chan struct{})
	raw := Of(conn)
	if raw == nil {
		return gone, func() {}
	}
	go func() {
		defer close(done)
		if raw.Read(hasEnded) == nil { // called each time the socket becomes readable
			close(gone)
		}
	}()
	return gone, func() {
		_ = conn.SetReadDeadline(time.Unix(1, 0)) // long past: the wait ends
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

func unacked(fd uintptr) int {
	n, err := unix.IoctlGetUint32(int(fd), unix.TIOCOUTQ)
	if err != nil {
		return 0
	}
	return int(n)
}
