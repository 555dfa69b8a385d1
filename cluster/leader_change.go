package cluster

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/internal/ticks"
)

// LeaderChange is a change of the leader, or of who holds the address without one.
type LeaderChange struct {
	From string    `json:"from"` // ids
	To   string    `json:"to"`
	At   time.Time `json:"at"` // when this node saw it
	Term uint64    `json:"term"`
	// Reason is why, as the new leader says; empty until it has said so.
	Reason string `json:"reason"`
}

// leadership is what a leader says about its leadership.
type leadership struct {
	Term    uint64     `json:"term"`
	Reason  string     `json:"reason"`
	Applied uint64     `json:"applied,omitempty"` // entry up to which it has applied its log; zero: not told yet
	From    string     `json:"from,omitempty"`    // who led before; empty: it does not know
	AgoMS   int64      `json:"ago_ms,omitempty"`  // how long it has led
	Members []ident.ID `json:"members,omitempty"` // who is part of the cluster, learners too

	id    string
	since time.Time
}

// watchRaft tells others what raft and the lease do, and moves the address away
// from a leader that can not hold it.
func (n *raftNode) watchRaft(ctx context.Context) {
	news := make(chan raft.Observation, 16)
	watch := raft.NewObserver(news, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			return true
		}
		return false
	})
	n.core.raft.RegisterObserver(watch)
	defer n.core.raft.DeregisterObserver(watch)
	for {
		lease := n.core.elector.WatchLease()
		n.updateLeader(n.core)
		n.clearRemoval()
		select {
		case <-ctx.Done():
			return
		case <-news:
			n.signalChange()
		case <-lease:
			n.signalChange()
			n.core.peers.pushReport() // whether the lease is valid is in the report
		case <-time.After(ticks.Until(reportInterval)):
		}
	}
}

// leaders is who leads, since when and why, as this node sees it. It has no clock and no
// lock: Node.mu guards it.
type leaders struct {
	leader  string    // the last one
	since   time.Time // when this node saw it lead; zero: it sees none now
	changes int       // since this node started
	last    LeaderChange
	earlier []LeaderChange // the oldest first
	own     leadership     // what this node says if it leads
}

// maxMoves is how many changes of the leader are remembered.
const maxMoves = 100

// Moves returns the last changes of the leader, or of who holds without one, that this node has seen, the oldest
// first.
func (n *Node) Moves() []LeaderChange {
	n.mu.Lock()
	defer n.mu.Unlock()
	all := slices.Clone(n.leaders.earlier)
	if n.leaders.last.To != "" {
		all = append(all, n.leaders.last)
	}
	return all
}

// observe takes in that a node leads; the empty id: nobody does. Said is what that node says
// of it. It returns the change with its reason, as far as that is known, and whether it is one.
func (l *leaders) observe(m LeaderChange, said *leadership) (_ LeaderChange, news bool) {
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
	} else if said != nil && said.Term > l.last.Term {
		m.Term, m.Reason = said.Term, said.Reason
	}
	l.move(m)
	return m, true
}

// move counts a change, which begins with who led before.
func (l *leaders) move(m LeaderChange) {
	m.From, l.leader = l.leader, m.To
	if m.From != "" && m.From != m.To {
		l.changes++
		if l.last.To != "" {
			l.earlier = append(l.earlier[max(0, len(l.earlier)+2-maxMoves):], l.last)
		}
		l.last = m
	}
}

// explain takes the word of a leader about the last change.
func (l *leaders) explain(from string, said *leadership, now time.Time) {
	if said == nil || said.Reason == "" || l.leader != from {
		return
	}
	if _, err := ident.Parse(said.From); err == nil && l.last.To == "" && said.From != l.leader {
		// From before this node started.
		l.last = LeaderChange{From: said.From, To: l.leader, At: now.Add(-election.AgeOf(said.AgoMS)), Term: said.Term, Reason: said.Reason}
		return
	}
	// What was said about an earlier leadership is older than the change.
	if l.last.To == l.leader && l.last.Reason == "" && said.Term+1 >= l.last.Term {
		l.last.Term, l.last.Reason = said.Term, said.Reason
	}
}

// leadingSince is since when the leader leads, given what it has said.
func (l *leaders) leadingSince(h peerReport) time.Time {
	switch {
	case l.leader == l.own.id && !l.own.since.IsZero():
		return l.own.since
	case h.Leadership != nil && h.at.After(l.since):
		return h.at.Add(-election.AgeOf(h.Leadership.AgoMS))
	}
	return l.since
}

// updateLeader notes who leads now.
func (n *Node) updateLeader(c *raftCore) {
	n.mu.Lock()
	addr, id := c.raft.LeaderWithID()
	m := LeaderChange{To: string(id), At: time.Now(), Term: c.raft.CurrentTerm()}
	if m.To != c.id && c.elector.InFallback() { // raft here learns late that it is gone
		m.To = ""
	}
	begun := m.To == c.id && n.leaders.own.Term != m.Term
	if begun {
		n.leaders.own = leadership{Term: m.Term, Reason: c.elector.LeadershipReason(m.Term), From: n.leaders.leader, id: c.id, since: m.At}
	}
	m, news := n.leaders.observe(m, n.peers[parseID(id)].Leadership)
	about := []any{"leader", cmp.Or(n.named(parseID(id)), string(addr), m.To), "term", m.Term}
	if m.Reason != "" { // the leader tells later
		about = append(about, "reason", m.Reason)
	}
	n.mu.Unlock()
	if begun {
		c.peers.pushReport()
		select {
		case n.newTerm <- struct{}{}:
		default:
		}
	}
	if news {
		n.log.Info("new leader", about...)
	}
}
