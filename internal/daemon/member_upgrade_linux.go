package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"pen/internal/base/textfmt"
	"pen/internal/host/program"
	"pen/internal/node/preflight"
	"pen/internal/node/privileges"
)

// checkTimeout is how long the new program's --check may take.
const checkTimeout = 10 * time.Second

// errRestartByManager ends a process that can not exec the new program itself.
var errRestartByManager = errors.New("ended for an upgrade: the service manager starts the new program")

// droppedPrivileges reports whether this process has given up privileges that a start needs.
func (d *daemon) droppedPrivileges() bool {
	local := d.local.Load()
	return local.Chroot != "" || (local.User != "" && d.startedAsRoot && os.Geteuid() != 0)
}

// canExec reports whether a program that this process executes would have all that a start needs.
func (d *daemon) canExec() bool { return !d.droppedPrivileges() && !privileges.DroppedBPF() }

// canRestart returns an error if this process can not be restarted with the new program.
func (d *daemon) canRestart() error {
	switch {
	case d.file.line.Local.File == "-":
		return errors.New("the settings came from standard input, which cannot be read again: restart pen")
	case !d.canExec() && d.sdNotifier == nil:
		return errors.New("this process has dropped the privileges that a start needs: move the address with `cluster transfer`, then restart pen as root")
	}
	return nil
}

// checkProgram returns an error if the new program would not start, since the node would then be
// missing from the cluster. In a chroot the program is out of reach.
func (d *daemon) checkProgram(ctx context.Context) error {
	if d.local.Load().Chroot != "" || d.host.Restart != nil {
		return nil
	}
	v, known := versionOf(ctx, d.program, checkTimeout)
	if known {
		if err := v.opens(d.program, d.state.View().Level()); err != nil {
			return err
		}
	}
	if err := d.checkSettingsWithProgram(ctx); err != nil {
		return err
	}
	if !known && !d.droppedPrivileges() {
		return fmt.Errorf("%s --version does not say which state levels that program knows", d.program)
	}
	return nil
}

// checkSettingsWithProgram runs the new program with --check. It is skipped after privileges were
// dropped: root may read files that this process can not.
func (d *daemon) checkSettingsWithProgram(ctx context.Context) error {
	if d.droppedPrivileges() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	cmd := exec.CommandContext(ctx, d.program, append(slices.Clone(os.Args[1:]), "--check")...)
	cmd.Env = append(cmd.Environ(), preflight.CheckAsService+"=1")
	cmd.WaitDelay = time.Second
	out := &program.Head{Max: maxProgramOutput}
	cmd.Stdout = out
	cmd.Stderr = out
	err := cmd.Run()
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("%s --check did not end within %v", d.program, checkTimeout)
	case err != nil:
		return fmt.Errorf("%s --check: %w: %s", d.program, err, strings.TrimSpace(textfmt.Truncate(string(out.Text), 2000)))
	}
	return nil
}

// becomeNewProgram execs the new program. The process id stays, so a supervisor sees no exit. It
// returns only on an error.
func (d *daemon) becomeNewProgram() error {
	if !d.canExec() {
		return errRestartByManager
	}
	env := append(os.Environ(), d.sdNotifier.Env()...)
	if err := privileges.KeepOverExec(); err != nil {
		return fmt.Errorf("upgrade: %w", err)
	}
	return fmt.Errorf("upgrade: start %s: %w", d.program, syscall.Exec(d.program, os.Args, env))
}
