//go:build !linux

package proxy

import "net"

// watchEnd cannot detect EOF on this system: a client that has left stays queued until its turn.
func watchEnd(net.Conn) (left <-chan struct{}, stop func()) { return nil, func() {} }
