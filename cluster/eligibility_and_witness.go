package cluster

import (
	"log/slog"
	"sync/atomic"
	"time"

	"pen/cluster/internal/storage"
)

// Self keeps this node's own status, such as its fitness and whether it holds the addresses. The other
// nodes learn that status from its report.
type Self struct {
	core       *raftHandle
	store      *storage.Store
	generation *generation
	peerList   *atomic.Pointer[peerList]
	timeout    *heartbeatTimeout
	moveLog    *moveLog
	log        *slog.Logger

	status guarded[ownStatus]
}

// ownStatus is this node's own status, from which its report is built. The daemon sets most of it.
type ownStatus struct {
	fitness         Fitness // as given to SetFitness: without the impairment and the disk's fault
	impairment      Impairment
	retreats        retreats
	standing        Standing
	lastHeld        tenure // the newest known term in which any node held the addresses with a lease
	holder          HolderStatus
	holderSet       time.Time // when holder.Holding or holder.Since last changed
	addresses       Addresses
	connections     connectionReport
	fallback        FallbackStatus
	fallbackEnabled bool
	pastFallbacks   uint64    // how many times this node has left fallback
	fallbackEnded   time.Time // when this node last left fallback; after a restart, an estimate by loadMarker
	removedBy       string    // who has removed this node from the cluster; empty: nobody
	removedAt       time.Time // when this node learned of its removal from the cluster
}

// SetEligible sets whether this node could hold all addresses (ok) or none. reason says why it cannot.
func (s *Self) SetEligible(ok bool, reason string) {
	s.SetFitness(Fitness{Capacity: Capacity{All: ok}, Text: reason})
}

// SetFitness sets this node's fitness. The node's impairment (see SetImpairment) and any fault of its
// disk, which this package monitors itself, are added to f.
func (s *Self) SetFitness(f Fitness) {
	s.noteFault() // before f can hide it
	if was := s.status.update(func(own *ownStatus) { own.fitness = f }); was.fitness == f {
		return
	}
	if k := s.core.Load(); k != nil {
		k.elector.WakeLoop()
	}
	s.core.announce()
}

// noteFault returns the fault that the report of a move would name now, and remembers it.
func (s *Self) noteFault() Cause {
	f, _ := s.fitness(s.status.load(), time.Now())
	return s.moveLog.noteFitness(f)
}

// fitness returns this node's fitness with all its faults, and whether raft is blocked on the disk.
func (s *Self) fitness(own ownStatus, now time.Time) (f Fitness, diskStuck bool) {
	f = own.fitness
	if why := s.generation.staleReason(); why != "" {
		f = Fitness{Text: why}
	} else if s.peerList.Load().self.Witness { // a witness holds no addresses
		f = Fitness{Text: RoleWitness}
	}
	if disk := s.store.Health.Fault(now); disk != nil {
		return f.With(own.dampedImpairment(now), disk), disk.Blocked
	}
	return f.With(own.dampedImpairment(now), nil), false
}

// eligibility returns whether the status shows member m as eligible, and if not, why. Being drained or
// not alive takes precedence over what the member has reported in p.
func (t *peerTable) eligibility(m MemberStatus, p peer) (eligible bool, why string) {
	switch {
	case m.Drained:
		return false, "drained"
	case !m.Alive && t.isSupplanted(m.ID, m.Addr):
		return false, "another node is at its address: its disk was replaced"
	case !m.Alive:
		return false, "not heard of"
	case p.Eligible:
		return true, ""
	}
	return false, p.Why
}

// Impairment returns the value last given to SetImpairment. A node that has repeatedly given the
// addresses up counts as impaired for a while. During that time the result has the cause Impaired,
// unless the value given to SetImpairment is at least as severe.
func (s *Self) Impairment() Impairment { return s.status.load().dampedImpairment(time.Now()) }

// SetImpairment sets why this node should leave the addresses to a better node that can hold as many of
// them. An impaired node still takes them if no other node can.
func (s *Self) SetImpairment(i Impairment) {
	if was := s.status.update(func(own *ownStatus) { own.impairment = i }); was.impairment != i {
		s.core.announce()
	}
}

// SetHolderStatus sets what this node reports to the others about holding the addresses. Changes of
// Holding, Missing and Suspension are sent at once, and changes of the other fields within half a
// second.
func (s *Self) SetHolderStatus(h HolderStatus) {
	var set time.Time
	was := s.status.update(func(own *ownStatus) {
		if h.Holding != own.holder.Holding || !h.Since.Equal(own.holder.Since) {
			own.holderSet = time.Now()
		}
		own.holder = h
		set = own.holderSet
	}).holder
	c := s.core.Load()
	if c == nil {
		return
	}
	if l := c.elector.Lease(); h.Holding && l.Valid {
		s.recordTenure(tenure{parseID(c.id), l.Term, s.peerList.Load().self.Addr})
		s.moveLog.noteHolding(h, set, FallbackStatus{})
	}
	if was.Holding != h.Holding || was.Missing != h.Missing || was.Suspension != h.Suspension {
		c.peers.pushReport()
	}
}
