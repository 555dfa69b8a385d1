//go:build unix && (!linux || portable)

package sock

import (
	"net"
	"syscall"
)

// handle is a descriptor as package syscall takes it.
type handle = int

func translate(err Errno) Errno { return err }

// isConnected reports whether a TCP connection has neither been reset nor ended in both directions.
func isConnected(conn net.Conn) (yes bool) {
	if raw, err := conn.(syscall.Conn).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_, err := syscall.Getpeername(int(fd))
			yes = err == nil
		})
	}
	return yes
}
