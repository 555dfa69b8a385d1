package cluster

import (
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/state"
)

// NodeStatus is how the cluster looks from this node.
type NodeStatus struct {
	Cluster         string              `json:"cluster"`
	Formation       ident.ID            `json:"formation"` // the cluster's unique id; zero: this node belongs to no cluster yet
	Generation      uint64              `json:"generation"`
	Self            ident.ID            `json:"self"`
	Role            string              `json:"role"`   // raft's state, such as Leader or Follower, or "forming" before raft runs
	Leader          string              `json:"leader"` // the leader's id; empty: none
	Term            uint64              `json:"term"`
	NotMemberReason string              `json:"out,omitempty"`   // why this node is not part of the cluster any more, or not yet, and what to do; empty: it is a member, or knows of no cluster
	JoinWaitReason  string              `json:"waits,omitempty"` // why this node has not joined a cluster yet
	Quorum          bool                `json:"quorum"`          // this node is a member, and a majority of the voters can vote
	Voters          int                 `json:"voters"`
	LiveVoters      int                 `json:"living"` // voters that are alive
	Last            uint64              `json:"last"`
	Applied         uint64              `json:"applied"`
	Contact         time.Time           `json:"contact"` // last contact with the leader
	Since           time.Time           `json:"since"`   // when the leader took office, by its own report if there is one; zero: no leader
	LeaderChanges   int                 `json:"moves"`   // number of leader changes since this node started
	LastChange      LeaderChange        `json:"last_move"`
	Lease           election.Lease      `json:"lease"`
	Members         []MemberStatus      `json:"members"`
	Refused         []transport.Refusal `json:"refused"` // recently refused connections
	DelayedVotes    int64               `json:"held"`    // the waits of votes, pre-votes and polls until this node was allowed to vote
	DroppedVotes    int64               `json:"late"`    // votes that raft granted, but that this node withheld
	Level           LevelStatus         `json:"state_level"`
	Forced          int                 `json:"forced,omitempty"`      // changes that were forced here, see Force, and wait for a quorum
	Listed          int                 `json:"listed"`                // number of peers in this node's configuration file
	Provisional     bool                `json:"provisional,omitempty"` // this node's view of the state may have changes that are not known to be committed
	// RecoveryAdvice says what to do if the other voter of a pair was reinstalled; otherwise it is empty.
	RecoveryAdvice string `json:"-"`
}

// IsAlone reports whether this node is a member of a cluster whose two voters have no quorum.
func (s NodeStatus) IsAlone() bool { return s.Voters == 2 && !s.Quorum && s.NotMemberReason == "" }

// NeedsVote reports whether the holder would lose the addresses without that member's vote.
func (s NodeStatus) NeedsVote(id ID) bool {
	at := slices.IndexFunc(s.Members, func(m MemberStatus) bool { return m.Holding })
	return at >= 0 && !s.CanLeadWithout(&s.Members[at], id)
}

// CanLeadWithout reports whether holder would have a quorum, or fallback, without that member.
func (s NodeStatus) CanLeadWithout(holder *MemberStatus, id ID) bool {
	left := 0
	for i := range s.Members {
		m := &s.Members[i]
		if m.ID != id && m.CanVote() && !slices.Contains(holder.Unheard, m.ID) {
			left++
		}
	}
	return hasMajority(s.Voters, left) || (s.Voters == 2 && holder.FallbackEnabled)
}

// AnnouncesWithout reports whether a member other than id announces the anycast addresses, and is not
// drained.
func (s NodeStatus) AnnouncesWithout(id ID) bool {
	return slices.ContainsFunc(s.Members, func(m MemberStatus) bool { return m.ID != id && m.Announcing && !m.Drained })
}

// Relievers returns the members that could take over the anycast traffic of m: they announce, are
// not drained, and have working servers for at least as many services as m.
func (s NodeStatus) Relievers(m *MemberStatus) []MemberStatus {
	return slices.DeleteFunc(slices.Clone(s.Members), func(o MemberStatus) bool {
		return o.ID == m.ID || !o.Announcing || o.Drained || o.FailedServices > m.FailedServices
	})
}

// LacksThirdVoter reports whether only two of three or more listed peers vote. The result protected says
// that every live voter has fallback enabled.
func (s NodeStatus) LacksThirdVoter() (lacks, protected bool) {
	return s.Voters == 2 && s.Listed > 2 && s.NotMemberReason == "", !slices.ContainsFunc(s.Members, func(m MemberStatus) bool {
		return m.isVoter() && m.Alive && !m.FallbackEnabled
	})
}

// Status returns this node's view of the cluster. It contacts no other node, and works without a
// leader.
func (n *Node) Status() NodeStatus {
	meta, view := n.store.Meta.Load(), n.View()
	s := NodeStatus{
		Cluster:        n.cfg.Name,
		Formation:      meta.Formation,
		Generation:     transport.GenerationNumber(meta.Generation),
		Self:           meta.Node,
		Role:           "forming",
		JoinWaitReason: n.bootstrap.waitReason.load(),
		Refused:        n.mux.Refused(),
		Lease:          n.Lease(),
		Forced:         n.Fallback.Forced(),
		Level:          LevelStatus{Now: view.Level(), Known: state.NewestLevel},
		Listed:         len(n.peerList.Load().peers),
		Provisional:    n.replica.isProvisional(),
	}
	var servers []raft.Server
	if c := n.core.Load(); c != nil {
		// Update the record of the leader first, so that it is consistent with raft's fields in the
		// status.
		n.leaders.update(c)
		c.describe(&s)
		n.level.describe(c, &s.Level)
		servers = c.servers()
	}
	l := n.leaders.record.load()
	s.LeaderChanges = l.changes
	s.LastChange = l.last
	if !l.since.IsZero() {
		s.Leader, s.Since = l.leader, l.leadingSince(n.peers.get(l.leader).peerReport)
	}
	s.NotMemberReason = n.notMemberReason(s.Self, servers)
	s.Members = memberTable{
		status:  s,
		self:    n.ownRecord(),
		peers:   n.peers,
		view:    view,
		version: n.cfg.Version,
	}.rows(servers, n.gossip.Members())
	for _, m := range s.Members {
		if m.isVoter() {
			s.Voters++
			if m.Alive {
				s.LiveVoters++
			}
		}
	}
	if n.hasLostPartner() {
		s.RecoveryAdvice = recoveryAdvice(n.cfg.Node)
	}
	s.Quorum = hasMajority(s.Voters, s.LiveVoters-len(s.UnableVoters())) && s.NotMemberReason == ""
	return s
}

// describe fills in raft's part of the status.
func (c *raftCore) describe(s *NodeStatus) {
	s.Role, s.Term = c.raft.State().String(), c.raft.CurrentTerm()
	s.Last, s.Applied, s.Contact = c.raft.LastIndex(), c.raft.AppliedIndex(), c.raft.LastContact()
	if s.Role == raft.Leader.String() {
		s.Contact = time.Now()
	}
	s.DelayedVotes, s.DroppedVotes = c.elector.DelayedVotes.Load(), c.elector.DroppedVotes.Load()
}

// ownRecord returns a peer record for this node itself, built from its own report.
func (n *Node) ownRecord() peer {
	h := n.mux.Hello()
	h.Addr, h.Heartbeat = n.cfg.Self, n.HeartbeatTimeout()
	return peer{
		nodeReport: n.reports.build(), hello: h, at: time.Now(),
		state:  peerAlive,
		behind: n.peers.ownLag(),
	}
}

// notMemberReason explains why this node is not a member, and what to do; empty: it is a member, or
// knows of no cluster. servers is the local raft configuration, which may be outdated.
func (n *Node) notMemberReason(self ident.ID, servers []raft.Server) string {
	// A node that was removed without being notified has no leader, and learns it from the reports.
	leader, _ := n.Leader()
	leftOut := leader == "" && n.peers.anyAlive(func(p peer) bool {
		return p.Leadership != nil && len(p.Leadership.Members) > 0 && !slices.Contains(p.Leadership.Members, self)
	})
	switch by := n.Self.status.load().removedBy; {
	case n.generation.isStale():
		return n.generation.staleReason()
	case by != "":
		return removedBy(by)
	case len(servers) > 0 && (leftOut || !isMember(servers, self)):
		return "not a member; if it is listed on the others it becomes one when they hear it"
	}
	return ""
}

// RefusedTotal counts the connections refused since the start.
func (n *Node) RefusedTotal() (all uint64) {
	for _, count := range n.mux.RefusedTotal() {
		all += count
	}
	return all
}
