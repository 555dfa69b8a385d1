package standalone

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"time"

	"pen/internal/durable"
	"pen/internal/yield"
	"pen/state"
)

// One process can take the state over from another. The successor gets a snapshot, and the commands
// that the other one has made since: both have the same state in memory. The directory goes over when
// the successor serves: one of them has it at any time.

// errNotAttached is why a log has to begin: the state of this process has none yet.
var errNotAttached = errors.New("the log of this process has not begun")

// OpenSuccessor opens a state that another process has sent, to be kept in a directory which that one
// still has: Attach takes it. With an empty dir the state stays in memory. The caller closes it.
func OpenSuccessor(dir string, snapshot io.Reader, log *slog.Logger) (*Store, error) {
	s := &Store{machine: state.New(), log: log, minLogSize: minLogSize}
	s.machine.Yield = yield.CPU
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
	if s.files.lock, err = durable.OpenLock(dir); err != nil {
		_ = root.Close()
		return nil, fmt.Errorf("open state: %w", err)
	}
	s.detached = true
	return s, nil
}

// Follow calls f with each command from now on, in their order, and returns the state before the first.
// The caller releases it. f must not wait. Nil: nobody wants to know any more.
func (s *Store) Follow(f func(state.Command)) *state.Snapshot {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.follow = f
	if f == nil {
		return nil
	}
	return s.machine.Snapshot()
}

// Detach brings everything to the disk and lets another process have the directory. The state goes on
// in memory.
func (s *Store) Detach() error {
	s.rotating.Lock()
	defer s.rotating.Unlock()
	s.mu.Lock()
	defer s.mu.Unlock()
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

// Attach takes the directory that another process has let go of: the state of this one takes the place of
// what is there. An error of the disk is no reason to end: the log begins with the first command for which
// there is room.
func (s *Store) Attach() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil || !s.detached || s.closed {
		return nil
	}
	if err := durable.AcquireLock(s.files.lock, s.files.dir); err != nil {
		return err
	}
	s.detached, s.damaged, s.lastRepair = false, errNotAttached, time.Time{}
	return s.beginNewLog()
}
