package proxy

import (
	"net/netip"
	"time"

	"pen/state"
)

// maxLastResort is how many servers a client may wait for where all have failed.
const maxLastResort = 2

// recentFailure is how long ago a server may have failed that is taken for one which was
// marked when it was passed by, a moment ago.
const recentFailure = state.Time(2 * retryInterval / time.Millisecond)

// lastResort finds a server for a client that all have passed by because they have
// failed: nothing is lost by a try, and they may be back. That is the server which the
// client had, or else the one whose failure is the longest ago. A place at it is taken.
// Half of pending_max is for such tries, so that servers which do not answer keep nobody
// waiting when another is back.
func (s *service) lastResort(cfg *serviceConfig, sel *selection, client netip.Addr, now state.Time) *serverSlot {
	switch {
	case sel.idler, sel.refusal == refusedACL, sel.refusal == refusedAllDown, cfg.Blacklist <= 0, sel.tries >= maxLastResort, cfg.Stubborn && sel.tries > 0, cfg.noneWeighted(),
		s.pending.Load() >= int64(max(1, cfg.PendingMax/2)):
		return nil
	case sel.refusal == refusedAbuse:
		return cfg.retryFailed(sel, cfg.abuse, 1, now)
	}
	var own, best *serverSlot
	failed := 0
	for step := range cfg.slots {
		i := (max(int(sel.index)+1, 0) + step) % len(cfg.slots) // of those that failed at once not the one that it was
		slot := &cfg.slots[i]
		switch v := slot.server; {
		case !slot.usable || cfg.mayBeTakenOut(v, now) || cfg.isForbidden(v) || !cfg.acls.Permits(slot.acl, client):
		case !cfg.isSkipped(v, now):
			if cfg.Stubborn || now-v.latestFailure() > recentFailure {
				return nil // it is full, or has been tried
			}
			return cfg.reserveSlot(sel, slot)
		default:
			if failed++; best == nil || v.latestFailure() < best.server.latestFailure() {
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

// retryFailed takes a place at one of so many servers that have failed, unless the client has
// waited for as many already. What comes of it decides about the mark.
func (cfg *serviceConfig) retryFailed(sel *selection, slot *serverSlot, failed int, now state.Time) *serverSlot {
	if slot == nil || !slot.usable || int(sel.tries) >= failed || cfg.mayBeTakenOut(slot.server, now) {
		return nil
	}
	slot.server.retriedFailure.Store(slot.server.failedAt.Load())
	return cfg.reserveSlot(sel, slot)
}

// reserveSlot takes a place at the server of a slot, if there is one.
func (cfg *serviceConfig) reserveSlot(sel *selection, slot *serverSlot) *serverSlot {
	if sel.index = int16(slot.server.index); !cfg.tryReserveFor(slot, sel) {
		return nil
	}
	return slot
}
