//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"syscall"
)

const (
	insideVariable  = "PEN_DEMO_IN_USER_NAMESPACE"
	statusNoNetwork = 3 // errNoNetwork, from the process in the user namespace
	pageDescriptor  = 3 // the first of a command's ExtraFiles

	userNamespaceLimits = `This runs without root, in a user namespace. It cannot show a connection that outlives its node,
which needs eBPF, and on recent kernels a planned move resets connections. As root, both work.
`
)

var errNoNetwork = errors.New("no network for a cluster")

// noNetwork prints the reason and returns errNoNetwork.
func noNetwork(why error) error {
	fmt.Printf("A cluster cannot be shown here: %v\n", why)
	return errNoNetwork
}

func inUserNamespace() bool { return os.Getenv(insideVariable) != "" }

// rerunInUserNamespace runs this program again, as the root of new user, mount and network namespaces.
// It passes page on, unless that is nil.
func rerunInUserNamespace(ctx context.Context, page *net.TCPListener) error {
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), insideVariable+"=1")
	if page != nil {
		file, err := page.File()
		if err != nil {
			return err
		}
		defer file.Close()
		cmd.ExtraFiles = []*os.File{file}
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNS | syscall.CLONE_NEWNET,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getegid(), Size: 1}},
		Pdeathsig:   syscall.SIGTERM,
	}
	if err := cmd.Start(); err != nil {
		return noNetwork(fmt.Errorf("user namespaces are forbidden: %w", err))
	}
	defer context.AfterFunc(ctx, func() { cmd.Process.Signal(syscall.SIGTERM) })()
	err := cmd.Wait()
	if cmd.ProcessState.ExitCode() == statusNoNetwork {
		return errNoNetwork
	}
	return err
}
