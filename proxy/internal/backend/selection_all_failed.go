package backend

import (
	"math"
	"net/netip"

	"pen/state"
)

// maxTriesAmongFailed is how many servers a client may try when all have failed.
const maxTriesAmongFailed = 2

// pickAmongFailed picks a server for a client that has skipped all servers because they have
// failed: it has no alternative, and one may be back. It picks the client's affinity server, or else
// the first one by retryOrder, and reserves a connection on it. Such attempts may use only half
// of pending_max, so that dead servers do not keep clients waiting once another one is back. If a
// server is not skipped now, reserveRecovered decides instead.
func (s *Service) pickAmongFailed(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) *serverSlot {
	switch {
	case sel.isIdler(),
		sel.refusal == RefusedACL,
		sel.refusal == RefusedAllDown,
		cfg.Blacklist <= 0,
		sel.tries >= maxTriesAmongFailed,
		cfg.noneWeighted(),
		(cfg.Stubborn || sel.pauses > 0) && sel.tries > 0,
		!cfg.hasRoomForFailed():
		return nil
	case sel.index == state.Abuse:
		return cfg.retryFailed(sel, cfg.abuse, 1, now)
	}
	var own, best *serverSlot
	failed := 0
	for step := range cfg.slots {
		// The scan begins after the last candidate, so that on a tie another server is preferred.
		i := (max(int(sel.index)+1, 0) + step) % len(cfg.slots)
		slot := &cfg.slots[i]
		switch v := slot.server; {
		case !slot.usable || v.isTakenOut(now) || cfg.isForbidden(v) || !cfg.acls.Permits(slot.acl, client):
		case !cfg.isSkipped(v, now):
			return s.reserveRecovered(cfg, sel, client, now) // this server is available, so not all have failed
		default:
			failed++
			if best == nil || cfg.retryOrder(sel, v, now) < cfg.retryOrder(sel, best.server, now) {
				best = slot
			}
			if sel.origin == byMemory && sel.tries == 0 && i == int(sel.remembered) {
				own = slot
			}
		}
	}
	switch {
	case own != nil:
		best = own
	case best == nil:
		best, failed = cfg.emergency, 1
	}
	return cfg.retryFailed(sel, best, failed, now)
}

// retryOrder returns the key by which failed servers are tried, lowest first: the time of the latest
// failure. A server that is only silent and passes its check gets a client's last attempt, since
// silence is a guess. It is not preferred for the first attempt: it may really hang, while a server
// that fails its check may still serve.
func (cfg *serviceConfig) retryOrder(sel *Selection, v *Server, now state.Time) state.Time {
	if sel.tries == maxTriesAmongFailed-1 &&
		cfg.isSilent(v) &&
		cfg.check != nil &&
		v.down.Load() == nil &&
		!cfg.isMarked(v, now) {
		return math.MinInt64
	}
	return v.latestFailure()
}

// hasRoomForFailed reports whether pending_max allows another attempt on a server that has failed.
func (cfg *serviceConfig) hasRoomForFailed() bool {
	return cfg.pending.Load() < int64(max(1, cfg.PendingMax/2))
}

// reserveRecovered reserves a connection on a server that has come back since the selection passed it
// over, or returns nil. It tries every server that is not skipped now, so it does not matter what
// brought one back, or when. A server that was passed over for another reason, such as its connection
// limit, is still subject to that. With `stubborn`, or after NoLocalPort, it tries none.
func (s *Service) reserveRecovered(cfg *serviceConfig, sel *Selection, client netip.Addr, now state.Time) *serverSlot {
	if cfg.Stubborn || sel.refusal == RefusedPorts {
		return nil
	}
	hangFilter := s.hangFilterAt(cfg, sel, client, now)
	for i := range cfg.slots {
		slot, trial := &cfg.slots[i], *sel
		trial.index = int16(i)
		if !cfg.excludes(slot) && !cfg.isSkipped(slot.server, now) && cfg.tryReserve(slot, &trial, client, now, hangFilter) {
			*sel = trial
			return slot
		}
	}
	return nil
}

// retryFailed reserves a connection on a failed server, unless the client has already made as many
// attempts as there are failed servers. It lets a successful connect clear the server's failure mark.
func (cfg *serviceConfig) retryFailed(sel *Selection, slot *serverSlot, failed int, now state.Time) *serverSlot {
	if slot == nil || !slot.usable || int(sel.tries) >= failed || slot.server.isTakenOut(now) {
		return nil
	}
	slot.server.clearableMark.Store(slot.server.failedAt.Load())
	sel.index = int16(slot.server.index)
	if !cfg.tryReserveFor(slot, sel) {
		return nil
	}
	return slot
}
