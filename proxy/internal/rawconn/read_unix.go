//go:build unix

package rawconn

import (
	"net"
	"syscall"
)

// Of returns the syscall.RawConn of conn, or nil if it has none.
func Of(conn net.Conn) syscall.RawConn {
	sc, ok := conn.(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return nil
	}
	return raw
}

// HasError reports whether the socket has a pending error (SO_ERROR), and clears it.
func HasError(conn net.Conn) bool {
	raw, wrong := Of(conn), false
	if raw == nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		err, _ := syscall.GetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_ERROR)
		wrong = err != 0
	})
	return wrong
}

// Read reads from a socket that does not block.
func Read(fd uintptr, b []byte) (int, error) {
	for {
		n, err := syscall.Read(int(fd), b)
		if err != syscall.EINTR {
			return max(n, 0), err
		}
	}
}
