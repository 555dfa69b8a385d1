package standalone

import "pen/state"

// maxLogSize is the size in bytes above which the log is compacted, however large the last snapshot
// is. Below it, the log may grow to the size of that snapshot, and at least to Store.minLogSize.
const maxLogSize = 40 << 20

// snapshotIfDue writes a snapshot if one is due. It reports false, and logs why, if that has failed.
func (s *Store) snapshotIfDue() bool {
	if !s.needsSnapshot() {
		return true
	}
	err := s.rotate()
	if err != nil {
		s.log.Error("no snapshot of the state", "err", err)
	}
	return err == nil
}

// needsSnapshot reports whether it is time for a snapshot. A rise of the state level needs a snapshot
// at once: an older program refuses a snapshot of a level that it does not know, whereas in the log it
// would refuse only the command that raises the level, and go on with the replay.
func (s *Store) needsSnapshot() bool {
	s.mu.Lock()
	defer s.unlock()
	if s.files == nil || s.detached || s.closed || s.damaged != nil {
		return false
	}
	return s.View().Level() > max(s.files.snapshot.level, 1) ||
		s.files.tail.end > max(s.minLogSize, min(s.files.snapshot.size, maxLogSize))
}

// rotate begins a new segment and writes the state before it as a snapshot. It does not hold mu while
// it writes the snapshot, so commands can be committed meanwhile.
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
	defer s.unlock()
	if saved.index > s.files.snapshot.index {
		s.files.snapshot = saved
		s.files.older = 0
	}
	if err := s.files.removeOld(); err != nil {
		s.log.Warn("old files of the state are left", "err", err)
	}
	return nil
}

// splitLog begins a new segment and returns the state before it. It returns nil and no error if the
// Store is closed or detached, or its log is damaged.
func (s *Store) splitLog() (*state.Snapshot, error) {
	s.mu.Lock()
	defer s.unlock()
	if s.closed || s.detached || s.damaged != nil {
		return nil, nil
	}
	// The old segment is synced first, because only the last segment may have a torn end.
	if err := s.recordError(s.files.tail.sync()); err != nil {
		return nil, err
	}
	if err := s.recordError(s.files.beginSegment(s.View().Index)); err != nil {
		return nil, err
	}
	return s.machine.Snapshot(), nil
}
