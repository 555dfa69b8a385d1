package daemon

import (
	"context"
	"time"

	"pen/internal/base/wait"
)

// serveWithoutLeader falls back on the settings stored on disk, if this node needs no lease to serve,
// or if it is cut off only from the leader, which may need it as a successor. It waits first, since the
// stored settings may be out of date.
func (m *member) serveWithoutLeader(ctx context.Context) {
	if m.self.Witness {
		return
	}
	// With stored_config, only the state on disk can tell whether this node needs a lease.
	mayNeedNone := m.needsNoLease(m.filePlan().View) || m.local.Load().StoredConfig
	for m.ready() != nil && wait.Sleep(ctx, diskStateRetry) {
		s := m.node.Status()
		// A node with a stuck disk cannot catch up with any leader.
		self, _ := s.Find(s.Self.String())
		if s.Voters > 0 &&
			(s.Leader == "" || self.DiskStuck) &&
			s.NotMemberReason == "" &&
			(mayNeedNone || (s.Quorum && s.LiveVoters < s.Voters)) {
			m.useDiskState()
		}
	}
}

// useDiskState takes the log on this node's disk as the cluster's settings. It is for a node that
// has started without a quorum, so that no leader can say what was committed.
func (m *member) useDiskState() {
	if !m.diskStateMu.TryLock() {
		return
	}
	defer m.diskStateMu.Unlock()
	if m.ready() == nil || time.Since(m.diskStateTried) < diskStateRetry {
		return
	}
	m.diskStateTried = time.Now()
	if err := m.node.Fallback.LoadUncommitted(); err != nil {
		m.log.Warn("alone, and the settings of the cluster are not known", "err", err)
		return
	}
	m.log.Warn("no quorum since the start: using the settings on this disk", "changes", m.node.View().Index)
	m.adoptSettings()
}

// diskStateRetry is the interval between attempts of useDiskState.
const diskStateRetry = 10 * time.Second
