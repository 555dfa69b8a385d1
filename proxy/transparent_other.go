//go:build !linux

package proxy

import (
	"errors"
	"syscall"
)

// setTransparent is supported on Linux only.
func setTransparent(string, syscall.RawConn) error { return errors.ErrUnsupported }
