package proxy

import (
	"errors"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pen/test/lib/tier"
)

// dropPackets makes the kernel drop all packets for a socket, as if its cable were out, until restore is called.
func dropPackets(t testing.TB, c syscall.Conn) (restore func()) {
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		dropAll := unix.SockFilter{Code: unix.BPF_RET | unix.BPF_K}
		err = unix.SetsockoptSockFprog(int(fd), unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{Len: 1, Filter: &dropAll})
	})
	if errors.Is(err, unix.EPERM) {
		tier.Need(t, false, "the right to filter a socket")
	} else if err != nil {
		t.Fatal(err)
	}
	return func() {
		raw.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) })
		if err != nil {
			t.Fatal(err)
		}
	}
}
