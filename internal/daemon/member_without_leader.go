package daemon

import (
	"context"
	"time"

	"pen/cluster"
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
		if needsDiskState(m.node.Status(), mayNeedNone) {
			m.useDiskState()
		}
	}
}

// needsDiskState reports whether a node with the status s, which does not know the settings yet, should
// take them from its disk. mayNeedNoLease says that it may have services that run without a lease.
func needsDiskState(s cluster.NodeStatus, mayNeedNoLease bool) bool {
	// A leader that lacks the settings has committed nothing, and no other node can tell it more. A node
	// with a stuck disk cannot catch up with any leader.
	self, _ := s.Find(s.Self.String())
	leaderless := s.Leader == "" || s.Leader == s.Self.String() || self.DiskStuck
	return s.Voters > 0 &&
		leaderless &&
		s.NotMemberReason == "" &&
		(mayNeedNoLease || (s.Quorum && s.LiveVoters < s.Voters))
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
