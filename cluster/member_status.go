package cluster

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/state"
)

// MemberStatus is what this node knows of a member.
type MemberStatus struct {
	ID       ident.ID       `json:"id"`
	Name     string         `json:"name"`
	Addr     netip.AddrPort `json:"addr"`
	Role     string         `json:"role"` // the member's role in the cluster, such as RoleVoter
	Leader   bool           `json:"leader"`
	Self     bool           `json:"self"`
	Alive    bool           `json:"alive"`
	Heard    time.Time      `json:"heard"` // when the member's last report arrived
	Priority int            `json:"priority"`
	Applied  uint64         `json:"applied"`
	Lag      uint64         `json:"lag"` // how many of this node's log entries the member has not applied
	Eligible bool           `json:"eligible"`
	Why      string         `json:"why,omitempty"` // why the member is not eligible
	// Capacity is how many addresses the member could hold, drained or not; zero if it has a fault or
	// is not alive.
	Capacity int  `json:"capacity,omitempty"`
	Drained  bool `json:"drained"`
	// The fields from Leased to UnreplicatedAge are from the member's last report. Another node's claim
	// to hold the address is believed only if that node is alive, and leads or is in fallback: a killed
	// node can not retract its claim.
	Leased          bool          `json:"leased"`            // the member's lease is valid
	Holding         bool          `json:"holding"`           // the member answers for the address
	HoldingSince    time.Time     `json:"holding_since"`     // since when the member holds the address; zero: not reported
	Fallback        bool          `json:"fallback"`          // the member holds the address without a quorum
	Missing         string        `json:"missing,omitempty"` // an interface on which the member hears other nodes, but not the holder
	Unreplicated    int           `json:"unreplicated"`      // number of the member's clients that are not replicated yet
	UnreplicatedAge time.Duration `json:"unreplicated_age_ns"`
	Version         string        `json:"version"`
	StateVersion    uint32        `json:"state_version"` // the newest state level that the member's program knows; zero: not reported
	Digest          uint64        `json:"digest"`        // of the member's configuration file; zero: unknown, see comparableDigest
	// Heartbeat is the member's heartbeat timeout. It differs from this node's while their
	// configuration files differ; the smallest timeout then determines the lease.
	Heartbeat time.Duration `json:"heartbeat_ns"`
	// FallbackEnabled says that the member may hold the address without a quorum. FallbackEnded is when
	// it last left fallback; zero: never, as far as this node has heard.
	FallbackEnabled bool      `json:"fallback_enabled,omitempty"`
	FallbackEnded   time.Time `json:"fallback_ended,omitzero"`
	// Addresses are from the member's last report, even if it is no longer alive.
	Addresses Addresses `json:"addresses,omitzero"`
	// Draining says that the member has moved the addresses away, and still serves ConnectionsLeft of
	// its connections. It has nothing to do with Drained, which keeps a node from holding.
	Draining        bool `json:"draining"`
	ConnectionsLeft int  `json:"connections_left"`
	// HasClients says that by its last report the member holds the addresses, or still has client
	// connections from when it did, and that it has not exited. It stays set while the node is silent.
	HasClients bool `json:"-"`
	// MoveObstacle is why a planned move from the member would reset its connections; empty: none is
	// known.
	MoveObstacle string `json:"move_obstacle,omitempty"`
	// Announcing says that the member attracts traffic for the anycast addresses, drained or not.
	Announcing bool `json:"announcing,omitempty"`
	// FailedServices counts the services whose servers have all failed on this anycast member.
	FailedServices int `json:"-"`
	// Fitness and Standing are as the member reports them, drained or not; zero unless it is alive.
	Fitness  Fitness  `json:"-"`
	Standing Standing `json:"-"`
	// DiskStuck says that the member is alive, but cannot store a vote or a change.
	DiskStuck bool `json:"disk_stuck,omitempty"`
	// Unheard are the voters that the member does not hear.
	Unheard []ID `json:"-"`
	// Exited says that the member's process is known to have ended, and is not merely silent.
	Exited bool `json:"-"`
	// AliveSince is the time since which this node has heard the member without a gap.
	AliveSince time.Time `json:"-"`
	// BehindFor is for how long the member has lacked a log entry that another node has applied.
	BehindFor time.Duration `json:"-"`
}

// IsCutFrom reports whether two live members do not hear each other, although both have had the
// time to connect.
func (m *MemberStatus) IsCutFrom(o *MemberStatus) bool {
	misses := func(a, b *MemberStatus) bool {
		return a.Alive && slices.Contains(a.Unheard, b.ID) && a.Heard.Sub(b.AliveSince) > 2*reportLifetime
	}
	return misses(m, o) && misses(o, m)
}

// The values of MemberStatus.Role.
const (
	RoleVoter   = "voter"
	RoleWitness = "witness"
	RoleLearner = "learner"
	RoleAbsent  = "absent" // in the peer list or otherwise known, but not in raft's configuration
)

// memberTable builds NodeStatus.Members.
type memberTable struct {
	status  NodeStatus // this node's status, still without the members and the counts of voters
	self    peer
	peers   *peerTable
	view    *state.View
	version string // of this node's program
}

// comparableDigest returns the digest of a node's configuration file, or zero if the node runs another
// version than this one. A digest covers the defaults, so equal files may differ in it between versions.
func (t memberTable) comparableDigest(m transport.Meta) uint64 {
	if m.Version != t.version {
		return 0
	}
	return m.Digest
}

// rows returns raft's members, then the listed nodes that only gossip knows.
func (t memberTable) rows(servers []raft.Server, gossip []transport.Member) (rows []MemberStatus) {
	seen := map[ident.ID]transport.Member{}
	for _, g := range gossip {
		seen[g.ID] = g
	}
	for _, s := range servers {
		rows = append(rows, t.member(s, seen[parseID(s.ID)]))
	}
	for _, g := range gossip {
		if (g.Listed || g.Self) && !isMember(servers, g.ID) && !isReplaced(g, rows) {
			rows = append(rows, t.absent(g))
		}
	}
	for i := range rows {
		if m, why := &rows[i], t.status.NotMemberReason; m.Self && why != "" {
			m.Eligible, m.Capacity, m.Why, m.Fitness = false, 0, why, Fitness{Text: why}
		}
	}
	return rows
}

// member describes a member of raft's configuration. g is what gossip knows of it, if anything.
func (t memberTable) member(s raft.Server, g transport.Member) MemberStatus {
	id, p := parseID(s.ID), t.self
	if id != t.status.Self {
		p = t.peers.get(string(s.ID))
	}
	m := MemberStatus{
		ID:           id,
		Name:         cmp.Or(p.hello.Name, g.Name),
		Addr:         p.hello.Addr,
		Role:         RoleVoter,
		Leader:       t.status.Leader == string(s.ID),
		Self:         id == t.status.Self,
		Alive:        p.alive(),
		Heard:        p.at,
		Priority:     int(p.hello.Priority),
		Applied:      p.Applied,
		Lag:          max(t.status.Last, p.Applied) - p.Applied,
		Drained:      t.view.Drained(string(s.ID)),
		Version:      g.Meta.Version,
		StateVersion: p.hello.StateVersion,
		Digest:       t.comparableDigest(g.Meta),
		Heartbeat:    p.hello.Heartbeat,
	}
	if !m.Addr.IsValid() {
		m.Addr, _ = netip.ParseAddrPort(string(s.Address))
	}
	switch {
	case s.Suffrage != raft.Voter:
		m.Role = RoleLearner
	case p.hello.Witness:
		m.Role = RoleWitness
	}
	m.DiskStuck = p.alive() && !p.canVote()
	m.BehindFor = p.behind.lasted
	m.Exited = p.state == peerExited
	m.setHolding(p)
	m.Eligible, m.Why = t.peers.eligibility(m, p)
	return m
}

// setHolding fills in what the node has reported about the addresses, but drops its claim to hold them
// if that claim is not credible. Another node's claim is credible only if that node is alive, and leads
// or is in fallback.
func (m *MemberStatus) setHolding(p peer) {
	h := p.Holder.unpack(p.at)
	m.Fallback = m.Alive && p.Fallback != nil
	m.FallbackEnabled = p.FallbackEnabled
	m.FallbackEnded = p.fallbackEnded
	m.HasClients = !m.Exited && (h.Holding || h.Keeps || !h.Suspension.IsZero() || p.Connections.Draining)
	believed := m.Self || (m.Alive && (m.Leader || m.Fallback))
	if h.Holding && !believed {
		h = HolderStatus{}
	}
	m.Leased = p.Leased && believed
	m.Holding = h.Holding
	m.HoldingSince = h.Since
	m.Addresses = p.Addresses
	m.Unreplicated = h.Unreplicated
	m.UnreplicatedAge = h.UnreplicatedAge
	if m.Alive {
		m.Missing, m.FailedServices, m.Capacity = h.Missing, h.FailedServices, max(p.Capacity, 0)
		m.Fitness = p.fitness()
		m.Standing = p.Standing
		m.Announcing = m.Fitness.Announces()
		m.Unheard = p.Unheard
		m.AliveSince = p.aliveSince
		m.Draining = p.Connections.Draining
		m.ConnectionsLeft = p.Connections.Left
		m.MoveObstacle = p.Connections.Obstacle
	}
}

// absent describes a node that is not a member.
func (t memberTable) absent(g transport.Member) MemberStatus {
	m := MemberStatus{
		ID:           g.ID,
		Name:         g.Name,
		Addr:         g.Addr,
		Role:         RoleAbsent,
		Self:         g.Self,
		Alive:        g.State == transport.Alive,
		Why:          "not part of the cluster",
		Priority:     int(g.Priority),
		Heartbeat:    g.Heartbeat,
		StateVersion: g.StateVersion,
		Version:      g.Meta.Version,
		Digest:       t.comparableDigest(g.Meta),
	}
	if by := t.peers.get(g.ID.String()).RemovedBy; by != "" {
		m.Why = removedBy(by)
	}
	return m
}

// isMember reports whether raft's configuration has the node.
func isMember(servers []raft.Server, id ident.ID) bool {
	return slices.ContainsFunc(servers, func(s raft.Server) bool { return parseID(s.ID) == id })
}

// isReplaced reports whether a member now has the address of the dead non-member g. That means that
// g's disk was wiped, and its id will not return.
func isReplaced(g transport.Member, members []MemberStatus) bool {
	return g.State != transport.Alive && slices.ContainsFunc(members, func(m MemberStatus) bool {
		return m.Role != RoleAbsent && m.ID != g.ID && m.Addr == g.Addr
	})
}
