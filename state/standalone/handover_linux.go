package standalone

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"pen/internal/base/durable"
	"pen/internal/base/yield"
	"pen/state"
)

// In a hot upgrade the new process gets a snapshot and the commands applied since, so both processes
// have the same state in memory. The directory is handed over once the new process serves; only one
// process has it at a time.

// errNotAttached marks the log as damaged after Attach, so that a new log is begun.
var errNotAttached = errors.New("the log of this process has not begun")

// OpenSuccessor opens a state from the old process's snapshot. dir stays with that process until
// Attach. With an empty dir the state stays in memory. The caller closes the Store.
func OpenSuccessor(dir string, snapshot io.Reader, log *slog.Logger) (*Store, error) {
	s := &Store{machine: state.New(), log: log, minLogSize: minLogSize}
	s.machine.Yield = yield.CPU
	defer s.publishStatus()
	if err := s.machine.Restore(snapshot); err != nil {
		return nil, fmt.Errorf("take the state over: %w", err)
	}
	if dir == "" {
		return s, nil
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}
	s.files = &files{disk: &durable.Disk{Root: root}, dir: dir, log: log}
	s.files.lock, err = durable.OpenLock(dir)
	if err != nil {
		_ = root.Close()
		return nil, fmt.Errorf("open state: %w", err)
	}
	s.detached = true
	return s, nil
}

// Follow calls f with each command from now on, in order. It returns a snapshot of the state before the
// first of these commands; the caller releases the snapshot. f must not block. A nil f stops following.
func (s *Store) Follow(f func(state.Command)) *state.Snapshot {
	s.mu.Lock()
	defer s.unlock()
	s.follow = f
	if f == nil {
		return nil
	}
	return s.machine.Snapshot()
}

// Detach syncs the log, unless it is damaged, and unlocks the directory for another process. The
// state lives on in memory.
func (s *Store) Detach() error {
	s.rotating.Lock()
	defer s.rotating.Unlock()
	s.mu.Lock()
	defer s.unlock()
	if s.files == nil || s.detached || s.closed {
		return nil
	}
	var err error
	if s.damaged == nil {
		err = s.seal()
	}
	s.detached = true
	return errors.Join(err, durable.Unlock(s.files.lock))
}

// Attach locks the directory that the old process has released, and replaces its contents with this
// Store's state. After an error in writing, the Store stays attached, and later commands try the write
// again.
func (s *Store) Attach() error {
	s.mu.Lock()
	defer s.unlock()
	if s.files == nil || !s.detached || s.closed {
		return nil
	}
	if err := durable.AcquireLock(s.files.lock, s.files.dir); err != nil {
		return err
	}
	s.detached, s.damaged, s.lastRepair = false, errNotAttached, time.Time{}
	return s.beginNewLog()
}
