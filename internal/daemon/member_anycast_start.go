package daemon

import (
	"context"
	"errors"
	"slices"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/holder"
)

// A node that has served without a quorum replicates its clients when another node starts, the latest
// ones last. An anycast node that announced its addresses meanwhile would send those clients to their
// former servers, and its choice would be the newer one. Virtual addresses need no such wait, since the
// holder passes its clients on with them.

// maxBacklogWait bounds that wait, because a node with a failed disk keeps its backlog. A full backlog
// takes about 50 commands.
const maxBacklogWait = 10 * time.Second

var errAwaitsBacklog = holder.Starting(errors.New("waiting for the clients of the other nodes"))

// backlogErr returns an error until awaitBacklog has returned.
func (m *member) backlogErr() error {
	if !m.backlogAwaited.Load() {
		return errAwaitsBacklog
	}
	return nil
}

// awaitBacklog waits until this anycast node has the clients that the others have served before its start.
func (m *member) awaitBacklog(ctx context.Context) {
	const interval = 10 * time.Millisecond
	if m.anycast == nil || wait.Until(ctx, interval, func() bool { return m.notOpenErr() == nil }) != nil {
		return
	}
	opened := time.Now()
	limited, cancel := context.WithTimeout(ctx, maxBacklogWait)
	defer cancel()
	err := wait.Until(limited, interval, func() bool { return !lacksBacklog(m.node.Status(), opened) })
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		m.log.Warn("another node has not replicated its clients: they may get other servers here", "waited", maxBacklogWait)
	}
	m.adoptSavedClients()
	m.backlogAwaited.Store(true)
	m.owner.Recheck()
}

// lacksBacklog reports whether a node with the status s can still expect clients that another node has
// served before the time t. Without a leader, nothing is replicated.
func lacksBacklog(s cluster.NodeStatus, t time.Time) bool {
	if s.Leader == "" {
		return false
	}
	reportsMissing := s.LiveVoters <= s.Voters/2
	return reportsMissing || slices.ContainsFunc(s.Members, func(o cluster.MemberStatus) bool {
		isOlder := o.Unreplicated > 0 && o.Heard.Add(-o.UnreplicatedAge).Before(t)
		return !o.Self && o.Alive && (isOlder || o.Applied > s.Applied)
	})
}
