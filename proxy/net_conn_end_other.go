//go:build !linux

package proxy

import (
	"net"
	"time"
)

// unackedBytesOf would return how many bytes that were written to a connection its peer has
// not acknowledged.
func unackedBytesOf(net.Conn) int { return 0 }

// undelivered reports whether the peer of a connection may have yet to take some of what was
// written to it. Nobody says so here: a peer has a second.
func undelivered(_ net.Conn, since time.Time) bool { return time.Since(since) < time.Second }

// hasPeerEnded reports whether the peer of a connection is known to have ended its stream: never, here.
func hasPeerEnded(net.Conn) bool { return false }
