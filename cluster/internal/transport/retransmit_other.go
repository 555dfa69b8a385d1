//go:build !linux

package transport

import "syscall"

// retransmitLinearly does nothing: only Linux has the option.
func retransmitLinearly(_, _ string, _ syscall.RawConn) error { return nil }
