package signals

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"pen/internal/base/wait"
)

// patience bounds the wait for a thread that cannot stop, such as one that waits for a frozen disk.
const patience = 10 * time.Second

// Send sends a signal to the processes, at one moment. After SIGSTOP, it returns when all of their
// threads have stopped. A process that has ended is no error.
func Send(s syscall.Signal, pids ...int) error {
	var errs []error
	for _, pid := range pids {
		if pid <= 0 { // kill(2) would take it for a group of processes
			errs = append(errs, fmt.Errorf("signal process %d: %w", pid, syscall.EINVAL))
			continue
		}
		if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
			errs = append(errs, fmt.Errorf("signal process %d: %w", pid, err))
		}
	}
	if len(errs) > 0 || s != syscall.SIGSTOP {
		return errors.Join(errs...)
	}
	return AwaitStop(pids...)
}

// AwaitStop waits until all threads of the processes have stopped or ended. The error names each
// process that still runs after ten seconds.
func AwaitStop(pids ...int) error {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var errs []error
	for _, pid := range pids {
		if wait.Until(ctx, time.Millisecond, func() bool { return isStopped(pid) }) != nil {
			errs = append(errs, fmt.Errorf("process %d has not stopped in %v: its threads are in the states %s", pid, patience, threadStates(pid)))
		}
	}
	return errors.Join(errs...)
}

// isStopped reports whether every thread is stopped (T, or t under a tracer) or dead (Z, X).
func isStopped(pid int) bool { return len(bytes.Trim(threadStates(pid), "TtZX")) == 0 }

// threadStates returns a letter of proc_pid_stat(5) for each thread of the process.
func threadStates(pid int) (states []byte) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for _, file := range files {
		stat, _ := os.ReadFile(file) // the thread may have ended
		afterName := bytes.TrimSpace(stat[bytes.LastIndexByte(stat, ')')+1:])
		if len(afterName) > 0 {
			states = append(states, afterName[0])
		}
	}
	return states
}
