package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/succession"
)

// applyPolicy carries out what package succession decides, when its delays have passed. It reports
// whether to check again soon.
func (t *Transfers) applyPolicy(ctx context.Context, c *raftCore) (again bool) {
	p := &t.policy
	// Decide only when caught up: an entry that is not applied yet may undrain this node.
	if l := t.leaders.lease(); !l.Valid || !l.CaughtUp || t.exiting.Load() {
		return false
	}
	s := t.situation(c)
	s.PreemptionDue = t.shouldPreempt(c, s.Best().ID)
	d := s.Decide()
	if d.Action != succession.Transfer {
		p.largerSince, p.failed = time.Time{}, transferAttempt{}
		switch d.Action {
		case succession.Detour:
			t.takeDetour(ctx, c, d)
		case succession.HandBack:
			t.handBack(ctx, c, d)
		}
		return d.Action != succession.Hold // a node that can take the addresses may still turn up
	}
	serves, why := !d.Urgent, d.Why
	if d.Gain && serves && !p.isSustained(time.Now(), t.timeout.get()) {
		return true
	}
	to := p.successor(time.Now(), d.To, s.Node(d.To).InBackoff, serves, d.Instead)
	if to != "" && !serves {
		to = t.readySuccessor(ctx, c, to)
	}
	if to == "" {
		return true
	}
	elected := t.leaders.record.load().own.Reason
	if kind := election.KindOf(elected); why == RoleWitness && kind != election.KindNone && kind != election.KindStart {
		// A witness only passes the address on. Its own reason comes last, where election.KindOf reads it.
		why += "; previous holder: " + elected
	}
	// A holder with all addresses and no fault loses nothing by waiting, so it transfers only if the
	// move would keep its connections (ifPrepared).
	plan := transferPlan{to: to, why: why, ifPrepared: s.Self.Holding && s.Self.IsEligible()}
	if !serves {
		plan.needless = func() bool { return t.situation(c).HasRecovered(s.OwnCapacity(), to) }
	} else if d.Gain {
		t.recordCapacityMove(c, c.raft.CurrentTerm())
	}
	attempt := transferAttempt{term: c.raft.CurrentTerm(), to: to, why: WithoutMeasurements(why)}
	retry := attempt == p.failed
	if !retry {
		t.log.Info("transferring the address", "reason", why, "member", t.label(to))
	}
	switch err := t.transferLeadership(ctx, c, plan); {
	case errors.Is(err, errCalledOff):
		t.log.Info("transfer of the address called off: its reason is gone", "reason", why)
		return true
	case err != nil && !t.leaders.lease().Valid:
		return true // the lease has ended, so this node holds nothing
	case err != nil:
		failure := WithoutMeasurements(err.Error())
		if !retry || failure != p.failure {
			t.log.Warn("transfer of the address failed", "reason", why, "err", err)
		}
		p.failed = attempt
		p.failure = failure
		pause := max(time.Second, 2*t.timeout.get())
		if !serves && !plan.ifPrepared {
			pause = t.timeout.get() // retry soon: the target may be the only candidate, and the address may be unserved
		}
		t.peers.update(parseID(to), func(failed *peer) { failed.backoffUntil = time.Now().Add(pause) })
		return true
	}
	// Count the move as one for a fault, unless the cause is a tracked check, which has its own
	// damping and counter.
	if s.Self.Holding && s.Self.ShouldYield() && !s.Self.Drained && s.Self.Cause != TrackFailed {
		p.faultMoves.Add(1)
		t.self.recordRetreat()
	}
	// Prepare for the next transfer, since the leadership may come straight back if no other node can
	// hold the address.
	t.peers.clearBackoffs()
	p.notBefore = time.Now().Add(t.timeout.get() / 2)
	return true
}

// recordCapacityMove records a transfer to a better holder, such as one with more capacity, and
// reports it to the others so that the next leader observes the cooldown.
func (t *Transfers) recordCapacityMove(c *raftCore, term uint64) {
	t.capacityMoves.update(func(m *election.CapacityMoves) {
		*m = m.Add(election.CapacityMove{Term: term, At: time.Now()})
	})
	c.peers.pushReport()
}

// MoveCooldownEnd returns the end of the cooldown after a move to a better holder. Until then, held
// addresses do not move for that reason again, unless their holder serves nothing.
func (t *Transfers) MoveCooldownEnd() time.Time { return t.capacityMoves.load().CooldownEnd() }

// FaultMoves counts the moves away from this node that the transfer policy has made because the node
// had a fault. Moves for a failed tracked check do not count.
func (t *Transfers) FaultMoves() uint64 { return t.policy.faultMoves.Load() }

// transferPolicy is the leader's state for deciding when, and to which node, to transfer the
// address.
type transferPolicy struct {
	preempt     preemptDelay
	notBefore   time.Time // applyPolicy carries out no succession.Transfer before this time
	largerSince time.Time // since when another node has had more capacity than this holder

	detourSince, detourSeen time.Time // when Decide first and last called for the current detour

	// The last failed transfer and its error. A cause can last for hours, and is logged once.
	failed  transferAttempt
	failure string

	// nobodyReady is the term in which the last successorWait found no successor; zero if it found
	// one.
	nobodyReady atomic.Uint64
	faultMoves  atomic.Uint64
	handedBack  guarded[tenure] // the suspended holder and term that handBack has tried last
}

// transferAttempt identifies a transfer across its retries.
type transferAttempt struct {
	term    uint64
	to, why string
}

// isSustained reports whether another node has been able to hold more addresses for at least the given
// duration. When a network switch fails, all nodes lose the addresses on that network, but they do not
// notice at the same time; a move then would needlessly cut the connections on the healthy network.
func (p *transferPolicy) isSustained(now time.Time, moment time.Duration) bool {
	if p.largerSince.IsZero() {
		p.largerSince = now
	}
	return now.Sub(p.largerSince) >= moment
}

// successor returns the node to transfer the address to now, or "" to wait. That is best, unless best
// is in backoff after a failed transfer. Then a leader that can go on serving waits. Any other leader
// picks the node in the argument another, because the address may be unserved meanwhile.
func (p *transferPolicy) successor(now time.Time, best string, inBackoff, serves bool, another string) string {
	switch {
	case now.Before(p.notBefore):
		return ""
	case !inBackoff:
		return best
	case serves:
		return ""
	}
	return another
}
