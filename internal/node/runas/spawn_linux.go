package runas

import (
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
)

// spawn starts a helper for that configuration file. exited waits for its end.
func spawn(file string) (_ io.ReadWriteCloser, exited func(), _ error) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	ours, theirs := os.NewFile(uintptr(pair[0]), "helper"), os.NewFile(uintptr(pair[1]), "pen")
	defer ours.Close()
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, nil, err
	}
	cmd := &exec.Cmd{
		Path: "/proc/self/exe", Args: []string{"pen", HelperFlag, file}, Env: []string{}, Stdin: theirs,
		SysProcAttr: &syscall.SysProcAttr{Setsid: true}, // pen may keep the terminal
	}
	if err := cmd.Start(); err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, func() { _ = cmd.Wait() }, nil
}
