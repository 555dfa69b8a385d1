//go:build !linux

package proxy

import (
	"net"
	"time"
)

// unackedBytesOf returns 0: the number of unacknowledged bytes is only known on Linux.
func unackedBytesOf(net.Conn) int { return 0 }

// undelivered reports whether the peer may have yet to receive some of the data written to it. That
// is not known on this system, so the peer is given one second.
func undelivered(_ net.Conn, since time.Time) bool { return time.Since(since) < time.Second }

// hasPeerEnded reports whether the peer of a connection is known to have ended its stream: never, here.
func hasPeerEnded(net.Conn) bool { return false }
