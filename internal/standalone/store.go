// Package standalone keeps the state of a node that stands alone: agreement with
// oneself.
//
// A command that Propose has returned is part of the state and stays so: it survives a
// restart and a power cut. The exception are visits of clients, which are on the disk
// within about a second.
package standalone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"

	"pen/internal/durable"
	"pen/internal/yield"
	"pen/state"
)

// Store is one machine, kept in a directory or only in memory. Its methods may be
// called by any goroutine.
type Store struct {
	machine *state.Machine
	log     *slog.Logger
	fresh   bool
	// minLogSize is how long the log may become at least before a snapshot takes its
	// place.
	minLogSize int64

	rotating sync.Mutex // held while a snapshot takes the place of the log

	// mu is held while a command is written and applied, as both go in one
	// order. Who proposes expects to wait for the disk; who reads does not come
	// by here.
	mu         sync.Mutex
	closed     bool
	files      *files // nil: in memory only
	detached   bool   // another process has the files now
	follow     func(state.Command)
	damaged    error     // why the tail of the log can not be written to
	lastRepair time.Time // when mending was last tried
	err        error     // the last error of the disk, nil after a success
}

// Status is how keeping the state on the disk goes.
type Status struct {
	Dir      string    // empty: the state is in memory only
	Bytes    int64     // of log since the last snapshot
	Snapshot time.Time // when the last snapshot was taken; zero: never
	Err      error     // what went wrong last, nil if it went right again
}

const (
	minLogSize     = 16 << 20
	repairInterval = time.Second
)

// Open opens the state kept in dir, which is made if need be; an empty dir
// keeps the state in memory only. Another process that has it open is an error.
// So is anything in it that is not as it was written, except the end of the log
// as a crash leaves it: that is cut and logged. The caller closes it.
func Open(dir string, log *slog.Logger) (*Store, error) {
	return openStore(&durable.Disk{}, dir, log)
}

func openStore(d *durable.Disk, dir string, log *slog.Logger) (*Store, error) {
	s := &Store{machine: state.New(), log: log, fresh: true, minLogSize: minLogSize}
	s.machine.Yield = yield.CPU
	if dir == "" {
		return s, nil
	}
	var err error
	s.files, s.fresh, err = openFiles(d, dir, s.machine, log)
	if err != nil {
		return nil, fmt.Errorf("open state: %w", err)
	}
	return s, nil
}

// Chown gives the files to another user, whom this process is about to become.
// With the state in memory there is nothing to do.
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
	defer s.mu.Unlock()
	return s.machine.Snapshot()
}

// Watch returns a channel that is closed when the view changes, see
// state.Machine.
func (s *Store) Watch() <-chan struct{} { return s.machine.Watch() }

// Fresh reports whether there was no state when the Store was opened.
func (s *Store) Fresh() bool { return s.fresh }

// Propose makes the command part of the state. It returns after the command has
// been applied or, with the error in the result, refused by the state. An error
// of Propose itself means that it has not been applied; after an error of the
// disk it may yet turn out to have been kept when the process starts again.
func (s *Store) Propose(ctx context.Context, c state.Command) (state.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// write puts the command into the log, and unless it is soft on the disk.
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

// recordError remembers how the disk does.
func (s *Store) recordError(err error) error {
	if _, ok := errors.AsType[durable.DamagedError](err); ok && s.damaged == nil {
		s.damaged = err
		s.log.Error("log write failed, a new log begins", "err", err)
	}
	s.err = err
	return err
}

// beginNewLog leaves a log behind of which nobody knows what the disk holds: the state
// that is in memory is written as a snapshot, and a new log follows it.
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
		s.files.tail.f.Close() // not everywhere can an open file be replaced
	}
	if err := s.files.beginSegment(saved.index); err != nil {
		return s.recordError(err)
	}
	s.damaged, s.files.older = nil, 0
	s.log.Info("log begun anew", "dir", s.files.dir)
	if err := s.files.removeOld(); err != nil {
		s.log.Warn("old files of the state are left", "err", err)
	}
	return nil
}

// Run does what is not done by Propose: it brings visits to the disk every
// second, and lets a snapshot take the place of a log that has become long. It
// returns nil when ctx has ended.
func (s *Store) Run(ctx context.Context) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var pause int // ticks to wait after a snapshot that went wrong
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
		if pause--; pause > 0 || !s.needsSnapshot() {
			continue
		}
		if err := s.rotate(); err != nil {
			s.log.Error("no snapshot of the state", "err", err)
			pause = 10
		}
	}
}

func (s *Store) sync() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil || s.detached || s.closed || s.damaged != nil || s.files.tail.safe == s.files.tail.end {
		return nil
	}
	return s.recordError(s.files.tail.sync())
}

// durableIndexEvery is how many ticks are between two notes of how far the log is.
const durableIndexEvery = 60

// saveDurableIndex notes how far the log is, if all of it is on the disk.
func (s *Store) saveDurableIndex() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files != nil && !s.detached && !s.closed && s.damaged == nil && s.files.tail.safe == s.files.tail.end {
		s.files.saveDurableIndex(s.View().Index)
	}
}

// needsSnapshot reports whether it is time for a snapshot.
func (s *Store) needsSnapshot() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.files == nil || s.detached || s.closed || s.damaged != nil {
		return false
	}
	return s.files.tail.end > max(s.minLogSize, s.files.snapshot.size)
}

// rotate begins a new segment and writes the state before it as a snapshot.
// Proposals wait for the first only.
func (s *Store) rotate() error {
	s.rotating.Lock()
	defer s.rotating.Unlock()
	snap, err := s.splitLog()
	if snap == nil {
		return err
	}
	defer snap.Release()
	saved, err := s.files.writeSnapshot(snap)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if saved.index > s.files.snapshot.index {
		s.files.snapshot = saved
		s.files.older = 0
	}
	if err := s.files.removeOld(); err != nil {
		s.log.Warn("old files of the state are left", "err", err)
	}
	return nil
}

// splitLog begins a new segment and returns the state before it.
func (s *Store) splitLog() (*state.Snapshot, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.detached || s.damaged != nil {
		return nil, nil
	}
	// Only the last segment may have a torn end.
	if err := s.recordError(s.files.tail.sync()); err != nil {
		return nil, err
	}
	if err := s.recordError(s.files.beginSegment(s.View().Index)); err != nil {
		return nil, err
	}
	return s.machine.Snapshot(), nil
}

// Status reports how keeping the state on the disk goes.
func (s *Store) Status() Status {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// Close brings everything to the disk and lets go of the directory. Run must
// have returned. Nothing can be proposed afterwards; the view stays.
func (s *Store) Close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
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

// seal ends the segment with a mark: what is before it was on the disk.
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
