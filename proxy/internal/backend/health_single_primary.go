package backend

import (
	"iter"
	"slices"
	"time"

	"pen/internal/health"
	"pen/state"
)

// A primary that was replaced may start again in its old role. With single_primary, a server that
// returns from a failure or from maint, or is new at its address, is therefore a newcomer. If a server that
// is up passes a check after the newcomer has, the two were primaries at the same time, and the newcomer is
// kept out. If the other server's last pass came before the newcomer's, it is an ordinary failover.
//
// The verdict "second primary" is stored as the reason for which the server is down, so it is
// replicated like any other. It outlasts a failure of either primary, since a server that seems to have
// failed may only have stalled. If a replica is promoted beside a primary that never failed, either may
// be the right one, and both stay up.

// doubtTime is how long this node doubts that a failed or kept-out server has become a replica, if the
// only evidence is an HTTP error or a failed check program. Both may also come from a primary that is
// restarting, and has opened its port before the end of its recovery. So if the server passes its checks
// again within this time, it is judged as a newcomer, and not admitted at once like a promoted replica.
const doubtTime = 5 * time.Minute

// roleEvidence is what this node's checks have shown of a server's role. Service.judging guards it.
type roleEvidence struct {
	wasAway   bool      // the server was in maint or not configured, and no check has settled its role since
	claimedAt time.Time // when the first passing check of a returning server ended
	aloneAt   time.Time // when a second primary first passed while all other servers were replicas
	servedAt  time.Time // start of the last check that the server passed without being kept out
	// Checks that this server passes before settledAt make no other server a second primary, see
	// settleTime.
	settledAt  time.Time
	declaredAt time.Time // start of the last check in which the server said that it is a replica
	doubtedAt  time.Time // when the server was last seen failed or kept out, see doubtTime
}

// forgetRole discards what this node's checks have shown of v's role. Call it when these checks no
// longer count for v.
func (s *Service) forgetRole(v *Server) {
	s.judging.Lock()
	defer s.judging.Unlock()
	v.role = s.config.Load().roleWithoutChecks(v)
}

// roleWithoutChecks returns what is known of v's role while this node's checks do not count for it. The
// caller holds Service.judging.
func (cfg *serviceConfig) roleWithoutChecks(v *Server) roleEvidence {
	return roleEvidence{wasAway: cfg.isUnjudged(v) || v.operatorState() == state.Maint}
}

// isUnjudged reports whether v has returned beside a server that is up, and has had no verdict since. A
// standby remembers that too: the holder may fail before it gives one, or there may be no holder yet. If no
// other server is up, the holder admits v without a verdict, so a standby would wait for ever. The caller
// holds Service.judging.
func (cfg *serviceConfig) isUnjudged(v *Server) bool {
	if !cfg.Health.SinglePrimary || cfg.check == nil || !v.role.wasAway || v.down.Load() != nil {
		return false
	}
	for other := range cfg.othersThan(v) {
		if other.down.Load() == nil && other.operatorState() != state.Maint {
			return true
		}
	}
	return false
}

// awaitsVerdict is isUnjudged for a caller that does not hold judging.
func (s *Service) awaitsVerdict(v *Server) bool {
	s.judging.Lock()
	defer s.judging.Unlock()
	return s.config.Load().isUnjudged(v)
}

// noteArrivals makes newcomers of the servers that cfg adds beside an address that was up, in whichever
// slot. Each may be a former primary: a server's verdict is forgotten when it leaves DNS or the
// configuration, and when its address changes. Without such an address, nothing shows which server came
// later, and the order of the checks must not decide. The caller holds Service.judging.
func (cfg *serviceConfig) noteArrivals(old *serviceConfig) {
	if old == nil || !cfg.Health.SinglePrimary {
		return
	}
	wasUp := map[uint64]bool{} // by address
	for v := range old.othersThan(nil) {
		if v.down.Load() == nil && !v.role.wasAway {
			wasUp[v.key()] = true
		}
	}
	if !slices.ContainsFunc(cfg.slots, func(slot serverSlot) bool { return wasUp[slot.server.key()] }) {
		return
	}
	for i := range cfg.slots {
		if v := cfg.slots[i].server; cfg.adds(i, old) && !wasUp[v.key()] {
			v.role.wasAway = true
		}
	}
}

// judge corrects the result of a check of v for single_primary; old is v's verdict so far. r.Down and
// r.Changed need correcting because the scheduler sees only the check results: to it, a server that
// passes but is kept out is up. The caller holds Service.judging.
func (cfg *serviceConfig) judge(v *Server, old *state.Down, r health.Result) health.Result {
	switch {
	case !cfg.Health.SinglePrimary || cfg.check == nil || !v.watched.Load():
		v.role = cfg.roleWithoutChecks(v)
	case r.Err != nil:
		r.Err = cfg.judgeFailure(v, r)
	case !r.Down:
		r.Err = cfg.judgePass(v, old)
		if r.Err == nil {
			if !v.role.claimedAt.IsZero() {
				v.role.settledAt = time.Now().Add(cfg.settleTime())
			}
			v.role = roleEvidence{servedAt: r.Began, settledAt: v.role.settledAt}
		} else {
			r.Down, r.Changed = true, old == nil
		}
	}
	if old != nil {
		r.Down = r.Down || r.Err != nil
		r.Changed = !r.Down
	}
	return r
}

// judgeFailure returns the reason to record for a failed check of v. A second primary keeps that
// verdict, unless the failure shows that it is a replica now. If the failure merely suggests a replica,
// as an HTTP error does, v must also have failed often enough to be down.
func (cfg *serviceConfig) judgeFailure(v *Server, r health.Result) error {
	reason := r.Err.Error()
	v.role.claimedAt, v.role.aloneAt = time.Time{}, time.Time{}
	if health.WrongRole(reason) {
		v.role.declaredAt = r.Began
	}
	if !cfg.check.ChecksRole() && (cfg.isNoReplica(reason) || cfg.isNoReplica(v.downNow().Reason)) {
		v.role.doubtedAt = time.Now()
	}
	if r.Down && cfg.check.MayBeReplica(reason) {
		v.role.wasAway = false
	} else if health.IsSecondPrimary(v.downNow().Reason) {
		return health.FailedSecondPrimary(r.Err)
	}
	return r.Err
}

// isNoReplica reports whether the reason for which a server is down says that it has failed or is kept out.
func (cfg *serviceConfig) isNoReplica(reason string) bool {
	return reason != "" && reason != health.Admitted && !cfg.check.MayBeReplica(reason)
}

// checksRoleIndirectly reports whether single_primary learns v's role from a program or an agent, whose
// answer does not show that the database itself runs.
func (cfg *serviceConfig) checksRoleIndirectly(v *Server) bool {
	if !cfg.Health.SinglePrimary || cfg.check == nil || cfg.Protocol != state.TCP || cfg.Engine() == state.EngineDirect {
		return false
	}
	return cfg.check.Program() != "" || cfg.hasPortForChecks(v)
}

// judgePass returns why v is kept out although it passes its checks, or nil.
func (cfg *serviceConfig) judgePass(v *Server, old *state.Down) error {
	switch {
	case old == nil && !v.role.wasAway:
		return nil
	case old == nil:
		return cfg.judgeNewcomer(v)
	case health.IsSecondPrimary(old.Reason):
		return cfg.judgeSecondPrimary(v)
	case old.Reason == health.Admitted:
		return nil
	case health.IsKeptOut(old.Reason), time.Since(v.role.doubtedAt) < doubtTime:
	case cfg.check.MayBeReplica(old.Reason):
		return nil
	}
	return cfg.judgeNewcomer(v)
}

// judgeNewcomer returns why v, which has returned and passes its check, must stay out, or nil. v waits
// until each server that is up has gone down. If such a server passes another check instead, v is a
// second primary (but see settleTime).
func (cfg *serviceConfig) judgeNewcomer(v *Server) (err error) {
	if v.role.claimedAt.IsZero() {
		v.role.claimedAt = time.Now()
	}
	// v must wait if this node has only just learned that v had failed, since this node may not see v's
	// successor as up yet.
	if at := v.missedAt.Load(); at != nil && time.Since(*at) < cfg.settleTime() {
		err = health.ErrMaybeSecondPrimary
	}
	for other := range cfg.othersThan(v) {
		if at := other.role.servedAt; at.After(v.role.claimedAt) && at.After(other.role.settledAt) {
			return health.ErrSecondPrimary
		}
		if other.watched.Load() && other.down.Load() == nil {
			err = health.ErrMaybeSecondPrimary
		}
	}
	return err
}

// settleTime is the time after a returning server is admitted as the primary in which its passing
// checks only keep other returning servers waiting, and do not make them second primaries. The delay is
// needed because this node may have missed a failover. A node that has seen the failover must reach its
// verdict first, or each node would keep out the other's primary.
func (cfg *serviceConfig) settleTime() time.Duration {
	return time.Duration(cfg.Health.Rise+2) * time.Duration(cfg.Health.Interval) * time.Millisecond
}

// judgeSecondPrimary returns nil if the second primary v may get clients again, and otherwise why not.
// All other servers must have declared themselves replicas, since any that has not may be the primary
// or its successor. They must do so in two rounds of checks: in a switchover between two of them, one
// is seen demoted before the other is seen promoted.
func (cfg *serviceConfig) judgeSecondPrimary(v *Server) error {
	if v.role.aloneAt.IsZero() {
		v.role.aloneAt = time.Now()
	}
	confirmed, awaited := false, false
	for other := range cfg.othersThan(v) {
		switch {
		case !health.WrongRole(other.downNow().Reason):
			v.role.aloneAt = time.Time{}
			return health.ErrSecondPrimary
		case other.role.declaredAt.After(v.role.aloneAt):
			confirmed = true
		case other.watched.Load():
			awaited = true
		}
	}
	if awaited || !confirmed {
		return health.ErrSecondPrimary
	}
	return nil
}

// primaries returns the servers that pass this node's checks and take new clients. cfg may be nil.
func (cfg *serviceConfig) primaries(now state.Time) (all []*Server) {
	if cfg != nil {
		for v := range cfg.othersThan(nil) {
			if v.watched.Load() && v.down.Load() == nil && !v.isTakenOut(now) {
				all = append(all, v)
			}
		}
	}
	return all
}

// isKnownPrimary reports whether v is up, and has passed a check of this node under single_primary.
// The caller holds judging.
func (v *Server) isKnownPrimary() bool { return v.down.Load() == nil && !v.role.servedAt.IsZero() }

// primaryBeside returns a known primary other than v that takes new clients, or nil. The caller holds judging.
func (cfg *serviceConfig) primaryBeside(v *Server, now state.Time) *Server {
	for _, other := range cfg.primaries(now) {
		if other != v && other.isKnownPrimary() {
			return other
		}
	}
	return nil
}

// othersThan iterates over the regular servers except v.
func (cfg *serviceConfig) othersThan(v *Server) iter.Seq[*Server] {
	return func(yield func(*Server) bool) {
		for i := range cfg.slots {
			if slot := &cfg.slots[i]; slot.server != v && cfg.isChecked(slot) && !yield(slot.server) {
				return
			}
		}
	}
}

// noteHolding records whether this is the only node that proposes verdicts.
func (s *Service) noteHolding(holds bool) {
	if holds {
		s.holdingSince.CompareAndSwap(nil, new(time.Now()))
	} else {
		s.holdingSince.Store(nil)
	}
}

// adoptRoleVerdict applies a change of the replicated verdict to a server that this node checks itself.
// This node's own checks cannot show that another node has seen two primaries, or that an operator has
// admitted one.
//
// In a cluster with a holder, only the holder proposes verdicts. So a foreign verdict that reaches the
// holder dates from before it began to hold, as when the other node of a pair returns. If this node has
// only just begun to hold, it takes the verdict for a failover that it has missed. Later, the server
// has been taking writes through this node, so the verdict is overruled if no other primary is up. The
// verdict's time cannot tell these cases apart, because the state's clock stands still while a node is
// off. Without a holder, the verdict is what another node sees now, and is never overruled.
func (v *Server) adoptRoleVerdict(was, now state.Down, at viewContext) (overruled bool) {
	const justStarted = 5 * time.Second
	own, isSecond := v.downNow(), health.IsSecondPrimary(now.Reason)
	missed := at.judgesSince != nil && now.Since > was.Since && now.Reason != health.Admitted && own.Since == 0
	hasRival := slices.ContainsFunc(at.primaries, func(other *Server) bool { return other != v })
	switch {
	case missed && time.Since(*at.judgesSince) > justStarted && !hasRival:
		return true
	case missed && !isSecond && !health.WrongRole(now.Reason): // the server failed unseen by this node
		v.missedAt.Store(new(time.Now()))
		v.down.Store(&state.Down{Since: now.Since, Reason: health.ErrMaybeSecondPrimary.Error()})
		v.transitions.changedExternally.Store(true)
	case now.Reason == health.Admitted:
		if health.IsKeptOut(own.Reason) && now.Since >= own.Since {
			v.down.Store(&now)
		}
	case isSecond == health.IsSecondPrimary(was.Reason), isSecond == health.IsSecondPrimary(own.Reason):
	case now.Since == 0: // another node has admitted the server
		v.down.Store(&state.Down{Since: own.Since, Reason: health.Admitted})
	case now.Since > was.Since:
		v.down.Store(&now)
		v.transitions.changedExternally.Store(true)
	}
	return false
}
