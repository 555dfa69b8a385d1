//go:build unix

package program

import (
	"errors"
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"
)

// executable reports why the file could not be run.
func executable(file string) error { return unix.Access(file, unix.X_OK) }

// group puts the program into a process group of its own, which ends as a
// whole when its time is over.
func group(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error {
		err := syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		if errors.Is(err, syscall.ESRCH) {
			return os.ErrProcessDone
		}
		return err
	}
}

func setIDs(cmd *exec.Cmd, uid uint32, groups []uint32) {
	cmd.SysProcAttr.Credential = &syscall.Credential{Uid: uid, Gid: groups[0], Groups: groups}
}
