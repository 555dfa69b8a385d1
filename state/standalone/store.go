// Package standalone keeps the state of a node without a cluster, in a write-ahead log with
// snapshots.
//
// While a Store holds its directory, a command survives a restart and a power cut once Propose has
// succeeded. The exception is client affinity, which is synced within about a second.
package standalone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"pen/internal/base/durable"
	"pen/internal/base/yield"
	"pen/state"
)

// Store is one state machine, kept in a directory or only in memory. It is safe for concurrent use.
type Store struct {
	machine *state.Machine
	log     *slog.Logger
	// minLogSize is the size in bytes that the log must exceed to be compacted because of its length.
	minLogSize int64

	rotating sync.Mutex // held during compaction

	lastStatus atomic.Pointer[Status] // as of the latest unlock

	// mu is held while a command is written and applied, so that both happen in the same order. It is
	// thus held during disk I/O: proposers expect to wait for that, and View and Status do not take mu.
	mu         sync.Mutex
	closed     bool
	files      *files // the data directory; nil: the state is in memory only
	detached   bool   // this process does not hold the directory, as during a hot upgrade
	follow     func(state.Command)
	damaged    error     // why the tail of the log can not be written to
	lastRepair time.Time // when beginNewLog was last tried
	err        error     // the last error in writing or syncing the log; nil after a success
}

// Status describes the state's files.
type Status struct {
	Dir      string    // empty: the state is in memory only
	Bytes    int64     // bytes of log since the last snapshot
	Snapshot time.Time // when the last snapshot was taken; zero: never
	Err      error     // the last error in writing or syncing the log; nil after a success
}

const (
	minLogSize     = 16 << 20
	repairInterval = time.Second
)

// Open opens the state kept in dir, and creates the directory if needed. With an empty dir the state
// is in memory only. It is an error if another process has the directory open, or if a file is not as
// it was written. The exception is the torn end of the log after a crash, which is cut off and logged.
// The caller closes the Store.
func Open(dir string, log *slog.Logger) (*Store, error) {
	return openStore(&durable.Disk{}, dir, log)
}

func openStore(d *durable.Disk, dir string, log *slog.Logger) (*Store, error) {
	s := &Store{machine: state.New(), log: log, minLogSize: minLogSize}
	s.machine.Yield = yield.CPU
	if dir != "" {
		var err error
		s.files, err = openFiles(d, dir, s.machine, log)
		if err != nil {
			return nil, fmt.Errorf("open state: %w", err)
		}
	}
	s.publishStatus()
	return s, nil
}

// Chown gives the files to another user, whom this process is about to become.
// It does nothing if the state is in memory only, or the Store is detached.
func (s *Store) Chown(uid, gid int) error {
	if s.files == nil || s.detached {
		return nil
	}
	if err := s.files.chown(uid, gid); err != nil {
		return fmt.Errorf("give the state to user %d: %w", uid, err)
	}
	return nil
}

// View returns the state as it is.
func (s *Store) View() *state.View { return s.machine.View() }

// Snapshot returns the state as it is. The caller releases it.
func (s *Store) Snapshot() *state.Snapshot {
	s.mu.Lock()
	defer s.unlock()
	return s.machine.Snapshot()
}

// Watch returns a channel that is closed at the next change of the view. state.Machine.Watch says
// which changes count.
func (s *Store) Watch() <-chan struct{} { return s.machine.Watch() }

// Propose makes the command part of the state. It returns after the command has been applied or, with
// the error in the result, refused by the state. If Propose itself returns an error, the command has
// not been applied. After a disk error, the command may nevertheless be in the log, and so may be
// applied at the next start.
func (s *Store) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	before := s.View().Level()
	res, err := s.commit(ctx, c)
	if s.View().Level() > before {
		// A higher state level needs a snapshot at once. After a failure, Run tries again.
		s.snapshotIfDue()
	}
	return res, err
}

// commit writes the command to the log, if this process holds the directory, and applies it.
func (s *Store) commit(ctx context.Context, c state.Command) (state.Result, error) {
	s.mu.Lock()
	defer s.unlock()
	if err := ctx.Err(); err != nil {
		return state.Result{}, err
	}
	if s.closed {
		return state.Result{}, fmt.Errorf("propose: %w", os.ErrClosed)
	}
	if s.files != nil && !s.detached {
		if err := s.write(c); err != nil {
			return state.Result{}, err
		}
	}
	if s.follow != nil {
		s.follow(c)
	}
	return s.machine.Apply(c), nil
}

// write appends the command to the log, and syncs unless it has only client visits.
func (s *Store) write(c state.Command) error {
	b, err := c.Append(nil)
	if err != nil {
		return err
	}
	if s.damaged != nil {
		if err := s.beginNewLog(); err != nil {
			return err
		}
	}
	tail := s.files.tail
	before := tail.end
	err = tail.append(s.View().Index+1, b)
	if err == nil && !c.OnlyVisits() {
		if err = tail.sync(); err != nil {
			err = tail.truncate(before, err)
		}
	}
	return s.recordError(err)
}

// recordError records the result of a disk operation, and marks the log as damaged after a
// DamagedError.
func (s *Store) recordError(err error) error {
	if _, ok := errors.AsType[durable.DamagedError](err); ok && s.damaged == nil {
		s.damaged = err
		s.log.Error("log write failed, a new log begins", "err", err)
	}
	s.err = err
	return err
}

// beginNewLog replaces a damaged log: it writes the state in memory as a snapshot, and begins a new
// segment after it. It tries that at most once per repairInterval.
func (s *Store) beginNewLog() error {
	if time.Since(s.lastRepair) < repairInterval {
		return s.damaged
	}
	s.lastRepair = time.Now()
	snap := s.machine.Snapshot()
	defer snap.Release()
	saved, err := s.files.writeSnapshot(snap)
	if err != nil {
		return s.recordError(err)
	}
	s.files.snapshot = saved
	if s.files.tail != nil {
		s.files.tail.f.Close() // some systems cannot replace an open file
	}
	if err := s.files.beginSegment(saved.index); err != nil {
		return s.recordError(err)
	}
	s.damaged = nil
	s.files.older = 0
	s.log.Info("log begun anew", "dir", s.files.dir)
	if err := s.files.removeOld(); err != nil {
		s.log.Warn("old files of the state are left", "err", err)
	}
	return nil
}

// Run does the background work: it syncs client visits every second, and compacts a long log into a
// snapshot. It returns nil when ctx has ended.
func (s *Store) Run(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var pause int // ticks to wait after a failed snapshot
	for ticks := 0; ; ticks++ {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if err := s.sync(); err != nil {
			s.log.Warn("client table not synced", "err", err)
		}
		if ticks%durableIndexEvery == 0 {
			s.saveDurableIndex()
		}
		pause--
		if pause <= 0 && !s.snapshotIfDue() {
			pause = 10
		}
	}
}

func (s *Store) sync() error {
	s.mu.Lock()
	defer s.unlock()
	if s.files == nil || s.detached || s.closed || s.damaged != nil || s.files.tail.safe == s.files.tail.end {
		return nil
	}
	return s.recordError(s.files.tail.sync())
}

// Status returns the status of the state's files. It does not wait for the disk.
func (s *Store) Status() Status { return *s.lastStatus.Load() }

// unlock publishes the status, and releases mu.
func (s *Store) unlock() {
	s.publishStatus()
	s.mu.Unlock()
}

func (s *Store) publishStatus() { s.lastStatus.Store(new(s.status())) }

func (s *Store) status() Status {
	if s.files == nil {
		return Status{}
	}
	if s.files.tail == nil {
		return Status{Dir: s.files.dir, Err: s.err}
	}
	return Status{
		Dir:      s.files.dir,
		Bytes:    s.files.older + s.files.tail.end,
		Snapshot: s.files.snapshot.time,
		Err:      s.err,
	}
}

// Close syncs the log, unless it is damaged or detached, and unlocks the directory. Run must have
// returned. Propose fails afterwards; View still works.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.unlock()
	if s.closed {
		return nil
	}
	s.closed = true
	if s.files == nil {
		return nil
	}
	if s.detached {
		s.files.unlock()
		return nil
	}
	defer s.files.unlock()
	if s.damaged != nil {
		return fmt.Errorf("close state: %w", s.damaged)
	}
	if err := s.seal(); err != nil {
		return fmt.Errorf("close state: %w", err)
	}
	return nil
}

// seal syncs the segment and ends it with an empty record, which proves that everything before it was
// on disk.
func (s *Store) seal() error {
	if err := s.files.tail.sync(); err != nil {
		return err
	}
	if err := s.files.tail.append(s.View().Index, nil); err != nil {
		return err
	}
	if err := s.files.tail.sync(); err != nil {
		return err
	}
	s.files.saveDurableIndex(s.View().Index)
	return nil
}
