package cluster

import (
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/state"
)

// MemberStatus is what this node knows of a member.
type MemberStatus struct {
	ID       ident.ID       `json:"id"`
	Name     string         `json:"name"`
	Addr     netip.AddrPort `json:"addr"`
	Role     string         `json:"role"` // voter, witness, learner, absent
	Leader   bool           `json:"leader"`
	Self     bool           `json:"self"`
	Alive    bool           `json:"alive"`
	Heard    time.Time      `json:"heard"` // when it last spoke to this node
	Priority int            `json:"priority"`
	Applied  uint64         `json:"applied"`
	Lag      uint64         `json:"lag"` // entries behind the last that this node knows
	Eligible bool           `json:"eligible"`
	Why      string         `json:"why,omitempty"` // why not
	// Capacity is how many addresses it could hold, drained or not. An eligible node with zero runs
	// a version that does not report it.
	Capacity int  `json:"capacity,omitempty"`
	Drained  bool `json:"drained"`
	// The following fields are from its report at Heard. Another node's claim to hold the address
	// is believed only if it is alive, and leads or is in fallback: a killed node can not retract
	// it.
	Leased          bool          `json:"leased"`            // its lease is valid
	Holding         bool          `json:"holding"`           // it answers for the address
	HoldingSince    time.Time     `json:"holding_since"`     // when that last changed; zero: not told
	Fallback        bool          `json:"fallback"`          // it does so without a quorum
	Missing         string        `json:"missing,omitempty"` // see HolderStatus.Missing
	Unreplicated    int           `json:"unreplicated"`      // clients that are not replicated yet
	UnreplicatedAge time.Duration `json:"unreplicated_age_ns"`
	Version         string        `json:"version"`
	StateVersion    uint32        `json:"state_version"` // the newest state level that its program knows; zero: not told
	Digest          uint64        `json:"digest"`        // of its configuration file
	// Heartbeat differs from this node's while the configuration files do; the smallest applies.
	Heartbeat time.Duration `json:"heartbeat_ns"`
}

// roleAbsent is the role of a node that is listed or known, but not a member.
const roleAbsent = "absent"

// NodeStatus is how the cluster looks from this node.
type NodeStatus struct {
	Cluster         string              `json:"cluster"`
	Formation       ident.ID            `json:"formation"` // zero: not formed yet
	Generation      uint64              `json:"generation"`
	Self            ident.ID            `json:"self"`
	Role            string              `json:"role"`   // of raft: Leader, Follower, Candidate; forming
	Leader          string              `json:"leader"` // id; empty: none
	Term            uint64              `json:"term"`
	NotMemberReason string              `json:"out,omitempty"`   // why this node is not part of the cluster any more, or not yet, and what to do; empty: it is a member, or knows of no cluster
	JoinWaitReason  string              `json:"waits,omitempty"` // what keeps this node from being part of a cluster, before it is
	Quorum          bool                `json:"quorum"`          // a majority of the voters is alive, this node's among them
	Voters          int                 `json:"voters"`
	LiveVoters      int                 `json:"living"` // voters that are alive
	Last            uint64              `json:"last"`
	Applied         uint64              `json:"applied"`
	Contact         time.Time           `json:"contact"` // last contact with the leader
	Since           time.Time           `json:"since"`   // when the leader took office, by its own report if there is one; zero: no leader
	LeaderChanges   int                 `json:"moves"`   // LeaderChanges since this node started
	LastChange      LeaderChange        `json:"last_move"`
	Lease           election.Lease      `json:"lease"`
	Members         []MemberStatus      `json:"members"`
	Refused         []transport.Refusal `json:"refused"` // refused connections
	DelayedVotes    int64               `json:"held"`    // votes and polls that were held back
	DroppedVotes    int64               `json:"late"`    // votes that were never sent
	Level           LevelStatus         `json:"state_level"`
	Forced          int                 `json:"forced,omitempty"` // changes that were forced here, see Force, and wait for a quorum
}

// Status returns this node's view of the cluster. It contacts no other node, and works without a
// leader.
func (n *Node) Status() NodeStatus {
	p := n.store.Meta.Load()
	s := NodeStatus{
		Cluster: n.cfg.Name, Formation: p.Formation, Generation: transport.GenerationNumber(p.Generation), Self: p.Node, Role: "forming",
		Refused: n.mux.Refused(), Lease: n.Lease(), Forced: n.Forced(),
	}
	var servers []raft.Server
	if c := n.core.Load(); c != nil {
		n.updateLeader(c) // keep the leader consistent with the fields below
		s.Role, s.Term = c.raft.State().String(), c.raft.CurrentTerm()
		s.Last, s.Applied, s.Contact = c.raft.LastIndex(), c.raft.AppliedIndex(), c.raft.LastContact()
		if s.Role == raft.Leader.String() {
			s.Contact = time.Now()
		}
		s.DelayedVotes, s.DroppedVotes = c.elector.DelayedVotes.Load(), c.elector.DroppedVotes.Load()
		servers = c.raft.GetConfiguration().Configuration().Servers
	}
	s.Level = n.levelStatus(n.core.Load())
	n.mu.Lock()
	s.LeaderChanges, s.LastChange, s.JoinWaitReason = n.leaders.changes, n.leaders.last, n.joinWaitReason
	if l := &n.leaders; !l.since.IsZero() {
		s.Leader, s.Since = l.leader, l.leadingSince(n.peers[parseID(l.leader)].peerReport)
	}
	n.mu.Unlock()
	seen := map[ident.ID]transport.Member{}
	var absent []transport.Member
	for _, g := range n.gossip.Members() {
		seen[g.ID] = g
		if (g.Listed || g.Self) && !slices.ContainsFunc(servers, func(r raft.Server) bool { return parseID(r.ID) == g.ID }) {
			absent = append(absent, g)
		}
	}
	for _, r := range servers {
		m := n.memberStatus(parseID(r.ID), s)
		m.Version, m.Digest = seen[m.ID].Meta.Version, seen[m.ID].Meta.Digest
		if m.Name == "" { // not heard of since this node started
			m.Name = seen[m.ID].Name
		}
		if !m.Addr.IsValid() {
			m.Addr, _ = netip.ParseAddrPort(string(r.Address))
		}
		if !m.Alive && !m.Drained && n.addrTaken(m.ID, m.Addr) {
			m.Why = "another node is at its address: its disk was replaced"
		}
		switch {
		case r.Suffrage != raft.Voter:
			m.Role = "learner"
		case m.Role == "":
			m.Role = "voter"
		}
		if r.Suffrage == raft.Voter {
			s.Voters++
			if m.Alive {
				s.LiveVoters++
			}
		}
		s.Members = append(s.Members, m)
	}
	for _, g := range absent {
		if isReplaced(g, s.Members) {
			continue
		}
		s.Members = append(s.Members, MemberStatus{
			ID: g.ID, Name: g.Name, Addr: g.Addr, Role: roleAbsent, Self: g.Self, Alive: g.State == transport.Alive, Why: "not part of the cluster",
			Priority: int(g.Priority), Heartbeat: g.Heartbeat, StateVersion: g.StateVersion, Version: g.Meta.Version, Digest: g.Meta.Digest,
		})
	}
	n.explainRemoved(s.Members)
	s.NotMemberReason = n.notMemberReason(servers)
	s.Quorum = s.Voters > 0 && s.LiveVoters >= s.Voters/2+1 && s.NotMemberReason == ""
	for i := range s.Members {
		if m := &s.Members[i]; m.Self && s.NotMemberReason != "" {
			m.Eligible, m.Capacity, m.Why = false, 0, s.NotMemberReason
		}
	}
	return s
}

// notMemberReason explains why this node is not a member, and what to do; empty: it is one. The
// local raft configuration, servers, may be outdated.
func (n *Node) notMemberReason(servers []raft.Server) string {
	if why := n.staleReason(); why != "" {
		return why
	}
	n.mu.Lock()
	by := n.removedBy
	n.mu.Unlock()
	switch {
	case by != "":
		return removedBy(by)
	case len(servers) > 0 && (!slices.ContainsFunc(servers, func(s raft.Server) bool { return parseID(s.ID) == n.store.Meta.Load().Node }) || n.missingFromLeader()):
		return "not a member; if it is listed on the others it becomes one when they hear it"
	}
	return ""
}

// missingFromLeader reports whether this node was removed without being notified: the local raft
// has no leader, and a live leader reports a member list without this node.
func (n *Node) missingFromLeader() bool {
	self := n.store.Meta.Load().Node
	if leader, _ := n.Leader(); leader != "" {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range n.peers {
		if p.Leadership != nil && len(p.Leadership.Members) > 0 && !slices.Contains(p.Leadership.Members, self) && n.isAlive(p.peerReport) {
			return true
		}
	}
	return false
}

// isReplaced reports whether a member now has the address of the dead non-member g. That means that
// g's disk was wiped, and its id will not return.
func isReplaced(g transport.Member, members []MemberStatus) bool {
	return g.State != transport.Alive && slices.ContainsFunc(members, func(m MemberStatus) bool {
		return m.Role != roleAbsent && m.ID != g.ID && m.Addr == g.Addr
	})
}

func (n *Node) memberStatus(id ident.ID, s NodeStatus) MemberStatus {
	m := MemberStatus{ID: id, Leader: s.Leader == id.String(), Self: id == s.Self, Drained: n.View().Drained(id.String())}
	var o nodeReport
	if m.Self {
		o = n.report()
		m.Name, m.Addr, m.Alive, m.Heard, m.Heartbeat = n.cfg.Node, n.cfg.Self, true, time.Now(), n.HeartbeatTimeout()
		self := n.peerList.Load().self
		m.Priority, m.StateVersion = self.Priority, uint32(state.NewestLevel)
		if self.Witness {
			m.Role = "witness"
		}
	} else {
		h := n.lastReport(id.String())
		o = h.nodeReport
		m.Name, m.Addr, m.Heard, m.Heartbeat = h.hello.Name, h.hello.Addr, h.at, h.hello.Heartbeat
		m.Priority, m.Alive, m.StateVersion = int(h.hello.Priority), n.isAlive(h), h.hello.StateVersion
		if h.hello.Witness {
			m.Role = "witness"
		}
	}
	f := o.Holder.unpack(m.Heard)
	m.Fallback = o.Fallback != nil && m.Alive
	if !m.Self && (!m.Leader && !m.Fallback || !m.Alive) {
		o.Leased = false
		if f.Holding {
			f = HolderStatus{}
		}
	}
	m.Leased, m.Holding, m.HoldingSince, m.Unreplicated, m.UnreplicatedAge = o.Leased, f.Holding, f.Since, f.Unreplicated, f.UnreplicatedAge
	if m.Alive {
		m.Missing = f.Missing
	}
	m.Applied, m.Eligible, m.Why = o.Applied, o.Eligible && m.Alive && !m.Drained, o.Why
	if m.Alive {
		m.Capacity = max(o.Capacity, 0)
	}
	switch {
	case m.Drained:
		m.Why = "drained"
	case !m.Alive:
		m.Why = "not heard of"
	case m.Eligible:
		m.Why = ""
	}
	if m.Applied < s.Last {
		m.Lag = s.Last - m.Applied
	}
	return m
}

// addrTaken reports whether a live node other than id has that address.
func (n *Node) addrTaken(id ident.ID, at netip.AddrPort) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	for other, p := range n.peers {
		if other != id && p.hello.Addr == at && time.Since(p.at) < 3*reportInterval {
			return true
		}
	}
	return false
}

// RefusedTotal counts the connections refused since the start.
func (n *Node) RefusedTotal() (all uint64) {
	for _, count := range n.mux.RefusedTotal() {
		all += count
	}
	return all
}
