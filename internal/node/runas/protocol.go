package runas

import (
	"errors"
	"os/exec"
	"syscall"

	"pen/internal/node/notify"
)

// Requests and replies are lines of JSON on a Unix socket.

// A request runs one entry, or else asks whether some could be run.
type request struct {
	ID   uint64
	File string // the configuration, in which the helper looks for entries that it does not know

	Run    uint64
	Change notify.Change // for the entry of notify

	Check []uint64
	Only  bool // the helper forgets all others
}

// A reply has a piece of a program's output, or else ends its request.
type reply struct {
	ID     uint64
	Output []byte

	Err    string
	Status int           // see exec.ExitError.ExitCode
	Errno  syscall.Errno // by which a check tells a shortage from a failure
}

func lastReply(id uint64, err error) reply {
	r := reply{ID: id}
	if err != nil {
		r.Err = err.Error()
	}
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		r.Status = exit.ExitCode()
	}
	r.Errno, _ = errors.AsType[syscall.Errno](err)
	return r
}

// err is the reverse of lastReply.
func (r reply) err() error {
	switch {
	case r.Err == "":
		return nil
	case r.Status != 0:
		return exitError(r)
	}
	return startError(r)
}

// exitError is a program.ExitError.
type exitError reply

func (e exitError) Error() string { return e.Err }
func (e exitError) ExitCode() int { return e.Status }

type startError reply

func (e startError) Error() string { return e.Err }
func (e startError) Unwrap() error { return e.Errno }
