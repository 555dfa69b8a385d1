package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"pen/cluster/internal/election"
)

// applyPolicy decides the automatic transfers: when this leader is drained, impaired,
// unlisted or has a failed disk, when another node can hold more addresses, or for preemption. It
// reports whether to check again soon. A leader that can not hold the addresses transfers without
// delay, since no node serves them meanwhile.
func (t *Transfers) applyPolicy(ctx context.Context, c *raftCore) (again bool) {
	p := &t.policy
	// An entry that is not applied yet may undrain this node.
	if l := t.leaders.lease(); !l.Valid || !l.CaughtUp || t.exiting.Load() {
		return false
	}
	s, why := t.criteria(c)
	serves, gain := !s.Own.IsZero() && !s.MustMove, !s.MustMove
	best := t.successor(c)
	if t.shouldPreempt(c, best.ID) && !s.Prefers(best.Capacity) {
		s.MustMove, gain, why = true, false, "another has a better priority"
	}
	if !s.Prefers(best.Capacity) && t.members.membership(c).selfUnlisted() {
		s.MustMove, gain, why = true, false, "not listed any more"
	}
	if !s.Prefers(best.Capacity) {
		p.largerSince = time.Time{}
		if s.Own.IsZero() {
			t.takeDetour(ctx, c)
		}
		return !serves // a successor may turn up
	}
	// While this node holds nothing a move breaks no connections, so it is not delayed.
	serves = serves && (!gain || t.self.status.load().holder.Holding)
	if gain && serves && !p.isSustained(time.Now(), t.timeout.get()) {
		return true
	}
	to := p.successor(time.Now(), best.ID, t.peers.inBackoff(best.ID, time.Now()), serves, func() string {
		if other := t.successorExcept(c, t.peers.inBackoff); s.Prefers(other.Capacity) {
			return other.ID
		}
		return ""
	})
	if to != "" && !serves {
		to = t.readySuccessor(ctx, c, to)
	}
	if to == "" {
		return true
	}
	if elected := t.leaders.record.load().own.Reason; why == RoleWitness && elected != "" && elected != election.ChangeStart {
		why += "; previous holder: " + elected // a witness only passes the address on
	}
	plan := transferPlan{to: to, why: why}
	if !serves {
		plan.needless = func() bool { return t.hasRecovered(c, s.Own, to) }
	} else if gain {
		t.recordCapacityMove(c, c.raft.CurrentTerm())
	}
	t.log.Info("transferring the address", "reason", why, "member", t.label(to))
	switch err := t.transferLeadership(ctx, c, plan); {
	case errors.Is(err, errCalledOff):
		t.log.Info("transfer of the address called off: its reason is gone", "reason", why)
		return true
	case err != nil && !t.leaders.lease().Valid:
		return true // the lease has ended, so this node holds nothing
	case err != nil:
		t.log.Warn("transfer of the address failed", "reason", why, "err", err)
		pause := max(time.Second, 2*t.timeout.get())
		if !serves {
			pause = t.timeout.get() // it may be the only candidate, and no node has the address
		}
		t.peers.update(parseID(to), func(failed *peer) { failed.backoffUntil = time.Now().Add(pause) })
		return true
	}
	// The leadership may come straight back if no other node can hold the address.
	t.peers.clearBackoffs()
	p.notBefore = time.Now().Add(t.timeout.get() / 2)
	return true
}

// hasRecovered reports whether this leader can hold more than before, and no longer prefers the
// successor. It may then have taken the addresses, and a transfer would cut its first connections.
// Only capacity counts: a slow disk looks healthy after each write, such as the transfer's barrier.
func (t *Transfers) hasRecovered(c *raftCore, before election.Capacity, successor string) bool {
	now, _ := t.criteria(c)
	theirs, _ := t.capacityOf(successor)
	return now.Own.Compare(before) > 0 && !now.Prefers(theirs)
}

// criteria returns this leader's side of the comparison with a successor, and why it can
// not or should not hold all addresses.
func (t *Transfers) criteria(c *raftCore) (s election.TransferCriteria, why string) {
	own := t.self.status.load()
	s.Own, why = t.self.capacity(own)
	if own.isStranded() {
		s.Own = election.Capacity{}
	}
	s.InCooldown = time.Now().Before(t.MoveCooldownEnd())
	switch disk := t.self.DiskFault(); {
	case t.replica.view().Drained(c.id):
		s.MustMove, why = true, "drained"
		if !own.holder.Holding {
			s.Own = election.Capacity{} // it takes none, so any other node is better
		}
	case disk != nil:
		s.MustMove, why = true, disk.Error()
	case own.impaired != "":
		s.MustMove, why = true, own.impaired
	}
	return s, why
}

// HasBetterHolder reports whether this leader should pass the addresses on instead of taking them:
// another node can hold more, or as many while this node should not hold them. Nodes to which a
// transfer has just failed do not count, and none does once readySuccessor has timed out in this
// term, or the other node of a pair is silent: a dead node's last report stays valid for a second or
// more.
func (t *Transfers) HasBetterHolder() bool {
	c := t.core.Load()
	if c == nil || t.policy.nobodyReady.Load() == c.raft.CurrentTerm() {
		return false
	}
	if other := t.pairEvidence(); other.Pair && other.Silence >= t.timeout.get() {
		return false
	}
	s, _ := t.criteria(c)
	return s.Prefers(t.successorExcept(c, t.peers.inBackoff).Capacity)
}

// recordCapacityMove records a transfer to a node that can do more, and reports it to the others so
// that the next leader observes the cooldown.
func (t *Transfers) recordCapacityMove(c *raftCore, term uint64) {
	t.capacityMoves.update(func(m *election.CapacityMoves) { *m = m.Add(election.CapacityMove{Term: term, At: time.Now()}) })
	c.peers.pushReport()
}

// MoveCooldownEnd returns the end of the cooldown after a move to a better holder. Until then, held
// addresses do not move for that reason again.
func (t *Transfers) MoveCooldownEnd() time.Time { return t.capacityMoves.load().CooldownEnd() }

// transferPolicy is the leader's state for deciding when, and to which node, to transfer the
// address.
type transferPolicy struct {
	preempt     preemptDelay
	notBefore   time.Time // nothing is transferred before
	largerSince time.Time // since when another node has had more capacity than this one, which holds some

	detourSince, detourSeen time.Time // when the current detour was first and last seen

	// nobodyReady is the term in which the last successorWait found no successor; zero if it found
	// one.
	nobodyReady atomic.Uint64
}

// isSustained reports whether another node has had more capacity for at least moment. When a switch
// fails all nodes lose it, but do not notice at the same time; a move then would needlessly cut the
// connections on the healthy network.
func (p *transferPolicy) isSustained(now time.Time, moment time.Duration) bool {
	if p.largerSince.IsZero() {
		p.largerSince = now
	}
	return now.Sub(p.largerSince) >= moment
}

// successor returns the node to transfer the address to now, or "" to wait. That is best, unless
// best is in backoff after a failed transfer. Then a leader that still serves waits, while one that
// cannot hold the address picks another, because no node holds it meanwhile.
func (p *transferPolicy) successor(now time.Time, best string, inBackoff, serves bool, another func() string) string {
	switch {
	case now.Before(p.notBefore):
		return ""
	case !inBackoff:
		return best
	case serves:
		return ""
	}
	return another()
}
