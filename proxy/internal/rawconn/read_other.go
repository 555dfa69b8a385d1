//go:build !unix

package rawconn

import (
	"errors"
	"net"
	"syscall"
)

// Of returns nil: raw reads are only supported on Unix.
func Of(net.Conn) syscall.RawConn { return nil }

// HasError reports whether a socket is known to have an error: never, here.
func HasError(net.Conn) bool { return false }

// Read is not supported on this system.
func Read(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
