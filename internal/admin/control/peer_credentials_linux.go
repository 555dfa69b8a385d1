package control

import (
	"net"

	"golang.org/x/sys/unix"
)

// credentials returns the user and process id of the peer of a Unix socket; -1 if unknown.
func credentials(c net.Conn) (uid, pid int) {
	uid, pid = -1, -1
	u, ok := c.(*net.UnixConn)
	if !ok {
		return
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			uid, pid = int(cred.Uid), int(cred.Pid)
		}
	})
	return
}
