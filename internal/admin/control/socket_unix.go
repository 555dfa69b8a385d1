//go:build unix

package control

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"pen/internal/base/unixsocket"
)

// socketMode lets the group in; connecting needs the right to write.
const socketMode = 0o660

// listenUnix makes a Unix socket and listens on it. A socket that nobody
// listens on is replaced; anything else at that path stays, and is an error.
func listenUnix(_ context.Context, path string) (net.Listener, error) {
	defer lockDir(filepath.Dir(path))()
	l, err := bindUnix(path)
	if !errors.Is(err, syscall.EADDRINUSE) {
		return l, err
	}
	if err := unixsocket.RemoveStale(path); err != nil {
		return nil, err
	}
	return bindUnix(path)
}

// bindUnix does by hand what package net does, because the mode must be right
// before anybody can connect, which is before listen. Changing the umask for
// the moment would do too, but it is the whole process's.
func bindUnix(path string) (net.Listener, error) {
	if len(path) >= len(syscall.RawSockaddrUnix{}.Path) {
		return nil, fmt.Errorf("the path of a Unix socket has at most %d bytes, not %d", len(syscall.RawSockaddrUnix{}.Path)-1, len(path))
	}
	syscall.ForkLock.RLock()
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err == nil {
		syscall.CloseOnExec(fd)
	}
	syscall.ForkLock.RUnlock()
	if err != nil {
		return nil, os.NewSyscallError("socket", err)
	}
	file := os.NewFile(uintptr(fd), path)
	defer file.Close() // FileListener makes its own descriptor
	if err := syscall.Bind(fd, &syscall.SockaddrUnix{Name: path}); err != nil {
		return nil, os.NewSyscallError("bind", err)
	}
	l, err := listenWithMode(fd, file, path)
	if err != nil {
		os.Remove(path)
	}
	return l, err
}

// listenWithMode lets peers connect to a bound socket.
func listenWithMode(fd int, file *os.File, path string) (net.Listener, error) {
	if err := os.Chmod(path, socketMode); err != nil {
		return nil, err
	}
	if err := syscall.Listen(fd, MaxPeers); err != nil {
		return nil, os.NewSyscallError("listen", err)
	}
	return net.FileListener(file)
}

// lockDir keeps two starting processes from mistaking each other's socket, bound but not yet
// listening, for a stale one. Any user who can read the directory can lock it, so after a second
// lockDir goes on without the lock.
func lockDir(dir string) (unlock func()) {
	d, err := os.Open(dir)
	if err != nil {
		return func() {}
	}
	for range 50 {
		if unix.Flock(int(d.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			break
		}
		time.Sleep(20 * time.Millisecond)
	}
	return func() { d.Close() }
}
