package health

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"pen/internal/host/program"
)

// maxPrograms bounds the check programs that run at once, across all monitors.
const maxPrograms = 32

var programs = make(chan struct{}, maxPrograms)

// acquireProgramSlot waits, for timeout at most, until the check's program may run. The wait does
// not count against the check's own timeout, or a healthy server could fail for lack of time.
func (c *Check) acquireProgramSlot(ctx context.Context, timeout time.Duration) (done func(), err error) {
	if c.file == "" {
		return func() {}, nil
	}
	select {
	case programs <- struct{}{}:
		return func() { <-programs }, nil
	case <-ctx.Done():
	case <-time.After(timeout):
	}
	return nil, fmt.Errorf("%w: %d programs run already", ErrUnable, maxPrograms)
}

// runProgram runs an exec check. Exit status 0 passes; otherwise the first line of output is the
// reason.
func runProgram(ctx context.Context, file string, s *Server) error {
	said, began := &program.FirstLine{Max: maxQuoted + 1}, time.Now()
	if s.Runner != nil {
		ctx = program.WithRunner(ctx, s.Runner)
	}
	err := program.Run(ctx, &program.Command{File: file, Args: s.Args, Env: s.Env, Output: said})
	switch exit, ended := errors.AsType[program.ExitError](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return failed("the program did not end in %s, and was killed", seconds(timeSpent(ctx, began)))
	case isShortage(err):
		return errors.Join(ErrUnable, err)
	case !ended:
		return mismatch("the program cannot be run: %s", err)
	case len(said.Text) > 0:
		return failed("%s: %s", exit, quote(said.Text))
	default:
		return failed("%s, with no output", exit)
	}
}

// isShortage reports whether this machine has no process, memory or descriptor for a program just
// now, or its file is being written.
func isShortage(err error) bool {
	switch no, _ := errors.AsType[syscall.Errno](err); no {
	case syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ETXTBSY:
		return true
	}
	return false
}
