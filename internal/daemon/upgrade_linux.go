package daemon

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"pen/internal/host/program"
	"pen/internal/node/hotupgrade"
	"pen/internal/node/privileges"

	"golang.org/x/sys/unix"
)

// programFile returns the path that an upgrade will run. That is the name by which this process was
// started, if it still leads to this executable, since it may be a symlink that is later pointed at
// a new version; otherwise the executable itself. It is called at the start: later the file may
// have been replaced, or the process be in a chroot.
func programFile() string {
	own, _ := os.Executable()
	named, err := exec.LookPath(os.Args[0])
	if err == nil {
		named, err = filepath.Abs(named)
	}
	if err != nil {
		return own
	}
	a, err := os.Stat(named)
	b, errOwn := os.Stat("/proc/self/exe")
	if err != nil || errOwn != nil || !os.SameFile(a, b) {
		return own
	}
	return named
}

// upgrade starts the program now on disk and hands over to it, without refusing or cutting any
// connection.
func (n standaloneNode) upgrade(ctx context.Context, by string) (string, error) {
	d := n.daemon
	if err := d.mayStartSuccessor(); err != nil {
		return "", err
	}
	if err := d.checkSuccessorVersion(ctx); err != nil {
		return "", fmt.Errorf("%w; process %d goes on", err, os.Getpid())
	}
	d.log.Info("upgrade", "by", by, "program", d.program)
	conn, other, err := hotupgrade.Pair()
	if err != nil {
		return "", err
	}
	child, err := d.startSuccessor(other)
	other.Close()
	if err != nil {
		conn.Close()
		return "", fmt.Errorf("%s cannot be started: %w; process %d goes on", d.program, err, os.Getpid())
	}
	s, err := d.handOver(ctx, conn)
	if err != nil {
		conn.Close()
		ended := errors.Is(err, io.EOF) || errors.Is(err, syscall.ECONNRESET)
		err = child.killAndExplain(err)
		if ended { // without a reason, and its messages go to the log: --check repeats them
			if why := d.checkSettingsWithProgram(ctx); why != nil {
				err = fmt.Errorf("%w; %w", err, why)
			}
		}
		d.log.Error("no upgrade: this process goes on", "err", err)
		return "", fmt.Errorf("%w; process %d goes on%s", err, os.Getpid(), d.outsideHint())
	}
	return fmt.Sprintf("process %d serves, version %s; process %d ends with its last connection, of %d", s.pid, s.version, os.Getpid(), d.proxy.ConnsLeft()), nil
}

// mayStartSuccessor returns an error if this process can not start its own replacement.
func (d *daemon) mayStartSuccessor() error {
	local := d.local.Load()
	switch {
	case d.file.line.Local.File == "-":
		return errors.New("the settings came from standard input, which cannot be read again: restart pen")
	case os.Getpid() == 1:
		return errors.New("pen is the first process here, and everything would end with it: start another container, or restart this one")
	case local.Chroot != "":
		return fmt.Errorf("this process is in the jail %s and cannot start another one%s", local.Chroot, d.outsideHint())
	}
	return nil
}

// checkSuccessorVersion returns an error if the program on disk is too old to take over. A program
// of unknown version is tried: this process goes on if that fails.
func (d *daemon) checkSuccessorVersion(ctx context.Context) error {
	v, known := versionOf(ctx, d.program, time.Second) // the handover needs the rest of a command's time
	if !known {
		return nil
	}
	if err := v.opens(d.program, d.state.View().Level()); err == nil || d.local.Load().DataDir != "" {
		return err
	}
	return fmt.Errorf("%s is version %s, which cannot take over from this process: restart pen to go back to it", d.program, v.Version)
}

// outsideHint returns advice on starting the successor by hand, if this process has dropped
// privileges.
func (d *daemon) outsideHint() string {
	local := d.local.Load()
	if local.Chroot == "" && local.User == "" {
		return ""
	}
	if !strings.HasPrefix(local.Control, "/") {
		return "; with `control` on a Unix socket a new one could be started from outside with --takeover"
	}
	args := []string{d.program}
	for i := 1; i < len(os.Args); i++ {
		if os.Args[i] == "--takeover" {
			i++
			continue
		}
		args = append(args, os.Args[i])
	}
	return "; start it as root: " + program.CommandLine(append(args, "--takeover", local.Control)...)
}

// child is the new process, until it has become the successor.
type child struct {
	process *os.Process
	ended   chan error // nil: it is not this process's child
}

// startSuccessor starts the program with the same arguments and this process's capabilities.
func (d *daemon) startSuccessor(other *os.File) (*child, error) {
	cmd := &exec.Cmd{
		Path:       d.program,
		Args:       os.Args,
		Stdin:      os.Stdin,
		Stdout:     os.Stdout,
		Stderr:     os.Stderr,
		ExtraFiles: []*os.File{other},
	}
	cmd.Env = append(cmd.Environ(), hotupgrade.Env(3))
	cmd.Env = append(cmd.Env, d.sdNotifier.Env()...)
	cmd.SysProcAttr = &syscall.SysProcAttr{AmbientCaps: privileges.AmbientCapabilities()}
	if d.sdNotifier != nil {
		// Make it systemd's child: systemd notices only the exit of its own children.
		cmd.SysProcAttr.Cloneflags = unix.CLONE_PARENT
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	if d.sdNotifier != nil {
		return &child{process: cmd.Process}, nil
	}
	c := &child{process: cmd.Process, ended: make(chan error, 1)}
	go func() { c.ended <- cmd.Wait() }()
	return c, nil
}

// killAndExplain kills a process that has failed to take over, and returns err or, if that says
// more, its exit status.
func (c *child) killAndExplain(err error) error {
	if c.ended == nil {
		_ = c.process.Kill() // it may have ended
		return err
	}
	select {
	case status := <-c.ended:
		if status != nil && errors.Is(err, io.EOF) {
			return fmt.Errorf("the new process ended before it was ready: %w; its messages are in the log", status)
		}
	case <-time.After(time.Second):
		_ = c.process.Kill()
	}
	return err
}
