//go:build !linux

package proxy

import "syscall"

// prepareSocket does nothing outside Linux.
func prepareSocket(string, string, syscall.RawConn) error { return nil }
