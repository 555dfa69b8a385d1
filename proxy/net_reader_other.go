//go:build !unix

package proxy

import (
	"errors"
	"net"
	"syscall"
)

// rawOf returns nil: raw reads are only supported on Unix.
func rawOf(net.Conn) syscall.RawConn { return nil }

// hasSocketError reports whether a socket is known to have an error: never, here.
func hasSocketError(net.Conn) bool { return false }

func readFD(uintptr, []byte) (int, error) { return 0, errors.ErrUnsupported }
