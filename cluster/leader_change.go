package cluster

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

// LeaderChange is a change of the leader, or of the holder during fallback.
type LeaderChange struct {
	From string    `json:"from"` // From and To are node ids
	To   string    `json:"to"`
	At   time.Time `json:"at"` // when this node saw the leader change, or else the time that the leader reports
	Term uint64    `json:"term"`
	// Reason is the cause that the new leader reports; empty until its report arrives.
	Reason string `json:"reason"`
}

// IsTransfer reports whether c is a transfer that began the given term. An automatic transfer, whose
// Reason adds a cause, does not count.
func (c LeaderChange) IsTransfer(term uint64) bool {
	return c.Term == term && election.KindOf(c.Reason) == election.KindPlainTransfer
}

// leadership is the part of a report that only a leader sends.
type leadership struct {
	Term    uint64     `json:"term"`
	Reason  string     `json:"reason"`
	Applied uint64     `json:"applied,omitempty"` // the leader's applied index after catchUp; zero: not caught up yet
	From    string     `json:"from,omitempty"`    // the previous leader; empty: unknown
	AgoMS   int64      `json:"ago_ms,omitempty"`  // milliseconds since the leader took office
	Members []ident.ID `json:"members,omitempty"` // voters and learners

	id    string
	since time.Time
}

// leaderWatch follows who leads, and catches this node up when it begins to lead.
type leaderWatch struct {
	core       *raftHandle
	self       *Self
	peers      *peerTable
	replica    *replica
	generation *generation
	timeout    *heartbeatTimeout
	name       string // this node's name
	log        *slog.Logger

	record     guarded[leaders]
	catchUpDue wait.Signal // sent while this node leads a term in which it has not caught up
}

// run records leader changes, and signals changes of raft's state and of the lease to local
// watchers. It sends a report to the other nodes when the leader or the lease changes.
func (w *leaderWatch) run(ctx context.Context, c *raftCore) {
	news := make(chan raft.Observation, 16)
	watch := raft.NewObserver(news, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			return true
		}
		return false
	})
	c.raft.RegisterObserver(watch)
	defer c.raft.DeregisterObserver(watch)
	// Wake the watchers of core.changed after each call of WatchLease in this function. They would
	// otherwise miss a change of the lease that came just before the call.
	lease := c.elector.WatchLease()
	w.core.changed.Send()
	var reported uint64
	for {
		w.update(c)
		if id, term := c.leader(); id != "" && id != c.id && term != reported {
			reported = term
			c.peers.pushReport() // the new leader may be waiting for this report, see markLastHolder
		}
		w.self.clearRemoval(c)
		select {
		case <-ctx.Done():
			return
		case <-news:
			w.core.changed.Send()
		case <-lease:
			lease = c.elector.WatchLease()
			w.core.changed.Send()
			c.peers.pushReport() // this node's report tells the others whether its lease is valid
		case <-time.After(ticks.Until(reportInterval)):
		}
	}
}

// leaders is this node's record of the current leader and of past changes. It reads no clock.
type leaders struct {
	leader  string    // the id of the last known leader; this node's after it took over in fallback
	since   time.Time // when this node began to see the current leader; zero: it sees no leader now
	changes int       // leader changes since this node started
	last    LeaderChange
	earlier []LeaderChange // the leader changes before the newest one, oldest first
	own     leadership     // what this node reports while it leads
}

// maxLeaderChanges is how many changes of the leader are remembered.
const maxLeaderChanges = 100

// LeaderChanges returns the most recent leader changes that this node knows of, oldest first.
func (n *Node) LeaderChanges() []LeaderChange {
	l := n.leaders.record.load()
	if l.last.To == "" {
		return nil
	}
	return append(slices.Clone(l.earlier), l.last)
}

// observe records that m.To leads; an empty id means no leader. reported is that node's last
// report, if any. It returns m with the reason, if known, and whether the leader changed.
func (l *leaders) observe(m LeaderChange, reported *leadership) (_ LeaderChange, news bool) {
	if m.To == "" {
		l.since = time.Time{}
		return m, false
	}
	if news = m.To != l.leader; news || l.since.IsZero() {
		l.since = m.At
	}
	if !news {
		return m, false
	}
	if m.To == l.own.id && l.own.Term == m.Term {
		m.Reason = l.own.Reason
	} else if reported != nil && reported.Term > l.last.Term {
		m.Term = reported.Term
		m.Reason = reported.Reason
	}
	l.move(m)
	return m, true
}

// move records a change, filling in From with the previous leader.
func (l *leaders) move(m LeaderChange) {
	m.From = l.leader
	l.leader = m.To
	if m.From != "" && m.From != m.To {
		l.changes++
		if l.last.To != "" {
			l.earlier = append(l.earlier[max(0, len(l.earlier)+2-maxLeaderChanges):], l.last)
		}
		l.last = m
	}
}

// explain completes the last change with the term and reason from the leader's report.
func (l *leaders) explain(from string, reported *leadership, now time.Time) {
	if reported == nil || reported.Reason == "" || l.leader != from {
		return
	}
	if _, err := ident.Parse(reported.From); err == nil && l.last.To == "" && reported.From != l.leader {
		// The change happened before this node knew of any leader.
		l.last = LeaderChange{
			From:   reported.From,
			To:     l.leader,
			At:     now.Add(-election.AgeOf(reported.AgoMS)),
			Term:   reported.Term,
			Reason: reported.Reason,
		}
		return
	}
	// Ignore a report about an earlier leadership of the same node: its term is more than one behind.
	if l.last.To == l.leader && l.last.Reason == "" && reported.Term+1 >= l.last.Term {
		l.last.Term = reported.Term
		l.last.Reason = reported.Reason
	}
}

// leadingSince returns when the leader took office, using its report h if that is recent.
func (l *leaders) leadingSince(h peerReport) time.Time {
	switch {
	case l.leader == l.own.id && !l.own.since.IsZero():
		return l.own.since
	case h.Leadership != nil && h.at.After(l.since):
		return h.at.Add(-election.AgeOf(h.Leadership.AgoMS))
	}
	return l.since
}

// update records and logs the current leader.
func (w *leaderWatch) update(c *raftCore) {
	var m LeaderChange
	var addr raft.ServerAddress
	var begun, news bool
	// Raft and the report are read under the lock, so that no older observation overwrites a newer
	// one, and a report that arrives meanwhile is either seen here or explains the change afterwards.
	w.record.update(func(l *leaders) {
		addr, _ = c.raft.LeaderWithID()
		id, term := c.leader()
		m = LeaderChange{To: id, At: time.Now(), Term: term}
		if m.To != c.id && c.elector.InFallback() { // the local raft is slow to notice that the leader is gone
			m.To = ""
		}
		if begun = m.To == c.id && l.own.Term != m.Term; begun {
			l.own = leadership{
				Term:   m.Term,
				Reason: c.elector.LeadershipReason(m.Term),
				From:   l.leader,
				id:     m.To,
				since:  m.At,
			}
		}
		m, news = l.observe(m, w.peers.get(m.To).Leadership)
	})
	if begun {
		c.peers.pushReport()
	}
	// Check for a due catch-up on every update, not only when a term has just begun: leader and term
	// are read separately, so a term may be recorded before it is won.
	if m.To == c.id && w.record.load().own.Applied == 0 {
		w.catchUpDue.Send()
	}
	if !news {
		return
	}
	name := w.peers.get(m.To).hello.Name
	if m.To == c.id {
		name = w.name
	}
	about := []any{"leader", cmp.Or(name, string(addr), m.To), "term", m.Term}
	// The reason may still be unknown: it then arrives with the leader's next report.
	if m.Reason != "" {
		about = append(about, "reason", m.Reason)
	}
	w.log.Info("new leader", about...)
}
