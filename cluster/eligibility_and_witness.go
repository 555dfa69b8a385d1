package cluster

import (
	"log/slog"
	"sync/atomic"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
)

// Self is what this node knows of its own fitness to hold the addresses. The other nodes learn it
// from its report.
type Self struct {
	core       *raftHandle
	store      *storage.Store
	generation *generation
	peerList   *atomic.Pointer[peerList]
	timeout    *heartbeatTimeout
	log        *slog.Logger

	status guarded[ownStatus]
}

// ownStatus is what the daemon, or the leader, has said about this node.
type ownStatus struct {
	capacity         election.Capacity // see SetCapacity
	ineligibleReason string            // why capacity is not all addresses
	impaired         string            // see SetImpaired
	standing         Standing
	lastHeld         tenure // the newest of any node
	holder           HolderStatus
	addresses        Addresses
	connections      connectionReport
	fallback         FallbackStatus
	fallbackEnabled  bool
	pastFallbacks    uint64    // how often fallback has ended
	fallbackEnded    time.Time // the last time
	removedBy        string    // who has removed this node; empty: nobody
	removedAt        time.Time // when this node learned of its removal
}

// The reasons for holding no address that other nodes act on. All versions word them alike.
const (
	noVIP       = "no vip"
	Anycasts    = "anycast" // it announces its anycast addresses; a node that does not says why
	NoSettings  = "it does not know the settings yet"
	Stopping    = "stopping"
	TrackReason = "track " // the prefix for a tracked check
)

// SetEligible says whether this node could hold all addresses or none, and why not.
func (s *Self) SetEligible(ok bool, reason string) { s.SetCapacity(election.Capacity{All: ok}, reason) }

// SetCapacity sets how many of the addresses this node could hold now, and why not all. The caller
// ignores the disk, which this package monitors itself.
func (s *Self) SetCapacity(c election.Capacity, reason string) {
	was := s.status.update(func(own *ownStatus) { own.capacity, own.ineligibleReason = c, reason })
	if was.capacity == c && was.ineligibleReason == reason {
		return
	}
	if k := s.core.Load(); k != nil {
		k.elector.WakeLoop()
	}
	s.core.announce()
}

// capacity returns what this node could hold, ignoring its disk, and why not all addresses.
func (s *Self) capacity(own ownStatus) (election.Capacity, string) {
	if why := s.generation.staleReason(); why != "" {
		return election.Capacity{}, why
	}
	if s.peerList.Load().self.Witness { // so it is no successor; the daemon gives it no addresses
		return election.Capacity{}, "witness"
	}
	return own.capacity, own.ineligibleReason
}

// offeredCapacity is the capacity that the other nodes are told: none while this node is impaired
// or its disk has failed, so that it is not eligible as a successor.
func (s *Self) offeredCapacity(own ownStatus, now time.Time) (c election.Capacity, why string, diskStuck bool) {
	if f := s.store.Health.Fault(now); f != nil {
		return election.Capacity{}, f.Text, f.Blocked
	}
	if c, why = s.capacity(own); own.impaired != "" && !c.IsZero() {
		return election.Capacity{}, own.impaired, false
	}
	return c, why, false
}

// isLastResort reports whether only an impairment keeps this node from offering its capacity.
func (s *Self) isLastResort(own ownStatus, now time.Time) bool {
	c, _ := s.capacity(own)
	return own.impaired != "" && !c.IsZero() && s.store.Health.Fault(now) == nil
}

// eligibility returns whether the table shows member m as eligible, and why not. What the cluster
// knows of it goes before what it has reported in p, which is its offeredCapacity.
func (t *peerTable) eligibility(m MemberStatus, p peer) (eligible bool, why string) {
	switch {
	case m.Drained:
		return false, "drained"
	case !m.Alive && t.anyAlive(func(o peer) bool { return o.hello.Node != m.ID && o.hello.Addr == m.Addr }):
		return false, "another node is at its address: its disk was replaced"
	case !m.Alive:
		return false, "not heard of"
	case p.Eligible:
		return true, ""
	}
	return false, p.Why
}

// Impaired returns the reason last given to SetImpaired.
func (s *Self) Impaired() string { return s.status.load().impaired }

// SetImpaired sets why this node should leave the addresses to any node that can hold as many;
// empty: it is not impaired. An impaired node still takes them if no other node can.
func (s *Self) SetImpaired(why string) {
	if was := s.status.update(func(own *ownStatus) { own.impaired = why }); was.impaired != why {
		s.core.announce()
	}
}

// SetHolderStatus sets what the other nodes show for this one. Changes of Holding and Missing are
// sent at once, the figures within half a second.
func (s *Self) SetHolderStatus(h HolderStatus) {
	was := s.status.update(func(own *ownStatus) { own.holder = h }).holder
	c := s.core.Load()
	if c == nil {
		return
	}
	if l := c.elector.Lease(); h.Holding && l.Valid {
		s.recordTenure(tenure{parseID(c.id), l.Term})
	}
	if was.Holding != h.Holding || was.Missing != h.Missing {
		c.peers.pushReport()
	}
}
