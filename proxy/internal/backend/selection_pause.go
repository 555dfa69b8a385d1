package backend

import (
	"math"
	"net/netip"
	"slices"
	"time"

	"pen/state"
)

// A server that has only just failed is often restarting. So a selection pauses and starts over in two
// cases: no server is left, or with `retries` the client's own server has failed. Both waits end at a
// fixed time after the server's first failure, so that a lasting outage collects no clients.
//
// Paused clients resume at about the same time. If that fills the servers, the remaining clients wait
// in the queue until their time is up, even if the service has no `queue` setting.
//
// A paused client counts towards conn_max, but towards no server's limit. See also pauseBudget.

const (
	retryPause    = time.Second            // pause before a client's own server is tried again
	minPause      = 100 * time.Millisecond // shortest pause of a client for which no server is left
	trialInterval = 50 * time.Millisecond  // minimum time between trial connects among a service's paused clients
	maxPauses     = math.MaxUint8          // most pauses of one client, in case servers keep returning and failing
)

// Pause returns how long a client that must wait pauses before it calls Next again. 0 means that it
// waits in the queue instead.
func (sel *Selection) Pause(settings *state.Settings) time.Duration {
	switch sel.stage {
	case awaitingOwn:
		return retryPause
	case awaitingAny:
		// With a long timeout the pauses grow linearly, so that they add up to the timeout before the
		// client reaches maxPauses, even if `retries` has already used up MaxRetries of them.
		const steps = (maxPauses*maxPauses - state.MaxRetries*state.MaxRetries) / 2
		return max(minPause, ConnectTimeout(settings)/steps*time.Duration(sel.pauses))
	}
	return 0
}

func (s *Service) pause(sel *Selection, awaiting stage) {
	if sel.pauses == 0 {
		s.paused.Add(1)
	}
	sel.stage = awaiting
	sel.pauses++
}

// startOver makes a new first choice after a pause. Unless a cookie or a key chooses the server, it
// reads the affinity table again, since another connection of the client may have found one meanwhile.
func (s *Service) startOver(sel *Selection, client netip.Addr, now state.Time) {
	if sel.origin == byKey {
		*sel = s.config.Load().restartByKey(sel, client)
		return
	}
	known, pauses := int(sel.remembered), sel.pauses
	if sel.clientSlot != byCookie {
		known = s.affinity.ServerOf(client, now)
	}
	*sel = s.newSelection(client, 0, known, int(sel.clientSlot), now, false)
	sel.pauses = pauses
	// newSelection made a dry run, in which round robin gives all clients the same server. So choose
	// again, and advance the round robin this time.
	if sel.origin == byMethod && sel.refusal == RefusedServers {
		s.chooseAgain(s.config.Load(), sel, client, now)
	}
}

// firstFailure returns when v's present failure began, by its mark or its checks; 0: v is neither
// marked nor down.
func (v *Server) firstFailure() state.Time {
	down := v.downNow().Since
	if v.failedAt.Load() == 0 {
		return down
	}
	if marked := state.Time(v.firstMark.Load()); down == 0 || marked < down {
		return marked
	}
	return down
}

// isWithin reports whether at is less than d ago. It is false for 0, and for a time more than
// clockSkew in the future, as after the clock was set back.
func isWithin(d time.Duration, at, now state.Time) bool {
	return at != 0 && at <= now+clockSkew && now-at < state.Time(d.Milliseconds())
}

// isJustNow reports whether a failure that began at that time is so recent that clients without
// another server still wait for the failed one.
func (cfg *serviceConfig) isJustNow(at, now state.Time) bool {
	return cfg.Protocol == state.TCP && isWithin(cfg.patience, at, now)
}

// waitOrRefuse deals with a client for which no server is left, and reports whether it waits.
func (s *Service) waitOrRefuse(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) bool {
	if since := cfg.awaitedFailure(sel, client, now); since != 0 {
		s.pausesEnd.Store(int64(since) + cfg.patience.Milliseconds())
		s.pause(sel, awaitingAny)
		return true
	}
	if cfg.awaitsPlace(sel) && now < state.Time(s.pausesEnd.Load()) {
		sel.stage = exhausted
		sel.pauses++
		return true
	}
	sel.stage = exhausted
	if sel.refusal == RefusedServers && sel.tries == 0 && s.refusing.Load() {
		sel.refusal = RefusedAllDown
	}
	s.countRefusal(sel.refusal, client)
	return false
}

// awaitsPlace reports whether a client has found the servers full after a pause, in a service without
// a queue.
func (cfg *serviceConfig) awaitsPlace(sel *Selection) bool {
	return cfg.Queue.Places == 0 && sel.refusal == RefusedServers && sel.sawFull && sel.pauses > 0 && sel.pauses < maxPauses
}

// awaitedFailure returns the beginning of the latest failure that is worth waiting for, if a client has
// no server because of failures; otherwise 0. Waiting for servers that are full is a matter for the queue.
func (cfg *serviceConfig) awaitedFailure(sel *Selection, client netip.Addr, now state.Time) (since state.Time) {
	if sel.refusal != RefusedServers ||
		sel.sawFull ||
		sel.pauses == maxPauses ||
		(cfg.Stubborn && cfg.hasUnmarkedFor(client, now)) {
		return 0
	}
	for slot := range cfg.allSlots() {
		v := slot.server
		if slot.usable && slot != cfg.abuse && cfg.isJustNow(v.firstFailure(), now) && !v.isTakenOut(now) &&
			(slot == cfg.emergency || cfg.acls.Permits(slot.acl, client)) {
			since = max(since, v.firstFailure())
		}
	}
	return since
}

// hasUnmarkedFor reports whether a regular server without a failure mark is open to the client. A
// marked server does not count even if no blacklist time keeps clients from it.
func (cfg *serviceConfig) hasUnmarkedFor(client netip.Addr, now state.Time) bool {
	return slices.ContainsFunc(cfg.slots, func(slot serverSlot) bool {
		return slot.usable &&
			slot.server.failedAt.Load() == 0 &&
			!cfg.excludes(&slot) &&
			!cfg.isSkipped(slot.server, now) &&
			cfg.acls.Permits(slot.acl, client)
	})
}

// isWorthAnotherTry reports whether a client that waits for any server starts over now.
func (s *Service) isWorthAnotherTry(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) bool {
	return cfg.hasUnmarkedFor(client, now) || (cfg.hasEmergency(now) && cfg.emergency.server.failedAt.Load() == 0) ||
		(cfg.awaitedFailure(sel, client, now) != 0 && s.claimTrial(now))
}

// claimTrial reports whether a paused client may try a connect now. One client per trialInterval does
// so, and finds out for all whether a server is back.
func (s *Service) claimTrial(now state.Time) bool {
	last := s.trialAt.Load()
	return !isWithin(trialInterval, state.Time(last), now) && s.trialAt.CompareAndSwap(last, int64(now))
}

// retriesOwn reports whether a client that has just failed to reach its own server may try it again,
// provided that pauseBudget allows the pause.
func (cfg *serviceConfig) retriesOwn(sel *Selection, now state.Time) bool {
	return int(sel.pauses) < cfg.Retries &&
		(sel.origin == byMemory || sel.origin == byKey) &&
		sel.tries == 1 &&
		sel.index == sel.remembered &&
		sel.refusal == RefusedServers &&
		cfg.usable(int(sel.index)) &&
		cfg.deservesRetries(cfg.slots[sel.index].server, now)
}

// retriesMarked reports whether `retries` lets a client try its own server despite a mark.
func (cfg *serviceConfig) retriesMarked(sel *Selection, v *Server, now state.Time) bool {
	return sel.isReturning() && cfg.hasRetriesLeft(sel, v, now)
}

// hasRetriesLeft reports whether `retries` would let a selection try v despite its mark, if v were the
// client's own server.
func (cfg *serviceConfig) hasRetriesLeft(sel *Selection, v *Server, now state.Time) bool {
	return cfg.Retries > 0 && int(sel.pauses) <= cfg.Retries && cfg.deservesRetries(v, now) &&
		(sel.pauses > 0 || cfg.pauseBudget.hasRoom(now))
}

// deservesRetries reports whether `retries` applies to v. The service must be TCP, and use less than
// half of pending_max. v must be marked, be neither down nor taken out, and have failed for no longer
// than one client's retries can take.
func (cfg *serviceConfig) deservesRetries(v *Server, now state.Time) bool {
	return cfg.Protocol == state.TCP && v.failedAt.Load() != 0 && isWithin(cfg.longestRetries(), v.firstFailure(), now) &&
		!v.isTakenOut(now) && !cfg.isDown(v) && cfg.hasRoomForFailed()
}

// longestRetries returns how long the retries of one client can take.
func (cfg *serviceConfig) longestRetries() time.Duration {
	return time.Duration(cfg.Retries) * (ConnectTimeout(&cfg.Settings) + retryPause)
}
