package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"syscall"
	"time"

	"pen/internal/program"
)

// maxPrograms bounds how many run at once, for all monitors.
const maxPrograms = 32

var programs = make(chan struct{}, maxPrograms)

// awaitTurn waits until the check may begin, for patience at most. That is not the server's time: a
// program that had only the rest of it would fail for a server that is well.
func (c *Check) awaitTurn(ctx context.Context, patience time.Duration) (done func(), err error) {
	if c.file == "" {
		return func() {}, nil
	}
	select {
	case programs <- struct{}{}:
		return func() { <-programs }, nil
	case <-ctx.Done():
	case <-time.After(patience):
	}
	return nil, fmt.Errorf("%w: %d programs run already", ErrUnable, maxPrograms)
}

// runProgram asks a program: exit status 0 is well, and the first line that it says is the
// reason otherwise.
func runProgram(ctx context.Context, file string, s *Server) error {
	said, began := &firstLine{}, time.Now()
	err := program.Run(ctx, &program.Command{File: file, Args: s.Args, Env: s.Env, Output: said})
	switch exit, ended := errors.AsType[*exec.ExitError](err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return failed("the program did not end in %s, and was killed", seconds(allowed(ctx, began)))
	case isShortage(err):
		return errors.Join(ErrUnable, err)
	case !ended:
		return mismatch("the program can not be run: %s", err)
	case len(said.text) > 0:
		return failed("%s: %s", exit, quote(said.text))
	default:
		return failed("%s, without a word", exit)
	}
}

// isShortage reports whether this machine has no process, memory or descriptor for a program just now,
// or its file is being written.
func isShortage(err error) bool {
	switch no, _ := errors.AsType[syscall.Errno](err); no {
	case syscall.EAGAIN, syscall.ENOMEM, syscall.EMFILE, syscall.ENFILE, syscall.ETXTBSY:
		return true
	}
	return false
}

// firstLine keeps the beginning of the first line that is not empty.
type firstLine struct {
	text []byte
	done bool
}

func (l *firstLine) Write(b []byte) (int, error) {
	for line := range bytes.Lines(b) {
		if l.done {
			break
		}
		line, whole := bytes.CutSuffix(line, []byte("\n"))
		l.text = append(l.text, line[:min(len(line), maxQuoted+1-len(l.text))]...)
		l.done = whole && len(l.text) > 0 || len(l.text) > maxQuoted
	}
	return len(b), nil
}
