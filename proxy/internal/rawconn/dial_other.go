//go:build !linux

package rawconn

import "syscall"

// PrepareDial does nothing outside Linux.
func PrepareDial(string, string, syscall.RawConn) error { return nil }
