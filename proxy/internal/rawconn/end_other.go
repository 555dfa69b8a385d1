//go:build !linux

package rawconn

import (
	"net"
	"time"
)

// Unacked returns 0: the number of unacknowledged bytes is only known on Linux.
func Unacked(net.Conn) int { return 0 }

// Undelivered reports whether the peer may have yet to receive some of the data written to it. That
// is not known on this system, so the peer is given one second.
func Undelivered(_ net.Conn, since time.Time) bool { return time.Since(since) < time.Second }

// PeerEnded reports whether the peer of a connection is known to have ended its stream: never,
// here.
func PeerEnded(net.Conn) bool { return false }

// WatchEnd cannot detect EOF on this system: a client that has left stays queued until its turn.
func WatchEnd(net.Conn) (left <-chan struct{}, stop func()) { return nil, func() {} }
