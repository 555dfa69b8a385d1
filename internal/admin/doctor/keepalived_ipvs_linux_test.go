package doctor

import (
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"pen/internal/config"
	"pen/test/lib/tier"
)

// startShell starts a process that waits for input, and returns it with its directory in /proc.
func startShell(t *testing.T, cloneFlags uintptr) (*os.Process, string) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "/bin/sh")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: cloneFlags}
	if _, err := cmd.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the context has killed it
	return cmd.Process, fmt.Sprint("/proc/", cmd.Process.Pid)
}

func TestEndedProcessSharesNoNetwork(t *testing.T) {
	m := newMachine(nil, nil)
	process, dir := startShell(t, 0)
	if !m.sharesNetwork(dir) {
		t.Error("a process in this namespace is ignored")
	}
	if err := process.Kill(); err != nil {
		t.Fatal(err)
	}
	// WNOWAIT leaves it in /proc, like a daemon whose parent does not collect it.
	if err := unix.Waitid(unix.P_PID, process.Pid, nil, unix.WEXITED|unix.WNOWAIT, nil); err != nil {
		t.Fatal(err)
	}
	if m.sharesNetwork(dir) {
		t.Error("a process that has ended counts")
	}
}

func TestContainerSharesNoNetwork(t *testing.T) {
	tier.NeedRoot(t)
	if _, dir := startShell(t, unix.CLONE_NEWNET); newMachine(nil, nil).sharesNetwork(dir) {
		t.Error("a process in another namespace counts")
	}
}

func TestHiddenKeepalivedIsFoundByItsSocket(t *testing.T) {
	tier.NeedRoot(t)
	runtime.LockOSThread() // for good: the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		t.Fatal(err)
	}
	m := &machine{local: &config.Local{}, proc: t.TempDir(), root: t.TempDir()}
	m.local.VIPs = make([]config.VIP, 1)
	if err := os.Symlink("/proc/thread-self/net", m.proc+"/net"); err != nil {
		t.Fatal(err)
	}
	for want, protocol := range []int{unix.IPPROTO_ICMP, 112} {
		fd, err := unix.Socket(unix.AF_INET, unix.SOCK_RAW|unix.SOCK_CLOEXEC, protocol)
		if err != nil {
			t.Fatal(err)
		}
		defer unix.Close(fd)
		if got, err := keepalivedRuns(m); len(got) != want || isUndecided(err) != (want > 0) {
			t.Errorf("beside a socket of protocol %d: %v, %v", protocol, got, err)
		}
	}
}
