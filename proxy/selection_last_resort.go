package proxy

import (
	"net/netip"

	"pen/state"
)

// maxLastResort is how many servers a client may try when all have failed.
const maxLastResort = 2


// lastResort picks a server for a client that has skipped all servers because they have failed:
// trying costs nothing, and one may be back. It picks the client's affinity server, or else the one
// whose failure is oldest, and reserves a connection on it. Such attempts may use only half of
// pending_max, so that dead servers do not keep clients waiting once another one is back.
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
		i := (max(int(sel.index)+1, 0) + step) % len(cfg.slots) // on a tie, prefer another than the last candidate
		slot := &cfg.slots[i]
		switch v := slot.server; {
		case !slot.usable || cfg.mayBeTakenOut(v, now) || cfg.isForbidden(v) || !cfg.acls.Permits(slot.acl, client):
		case !cfg.isSkipped(v, now):
			if !s.missedRecovery(cfg, sel, client, now) {
				return nil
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

// missedRecovery reports whether a selection that ended without a server, although one is not
// skipped now, passed that server while it still was. Every other reason is ruled out: a limit, a
// lack of ports, and a method that chooses none, as for weight 0. So it does not matter who or what
// brought the server back, or when.
func (s *service) missedRecovery(cfg *serviceConfig, sel *selection, client netip.Addr, now state.Time) bool {
	return !cfg.Stubborn && !sel.sawFull && sel.refusal != refusedPorts &&
		s.pickServer(cfg, cfg.pickParamsFor(client, 0), now, false) != state.None
}

// retryFailed reserves a connection on a failed server, unless the client has already made as many
// attempts as there are failed servers. A successful connect then clears the mark.
func (cfg *serviceConfig) retryFailed(sel *selection, slot *serverSlot, failed int, now state.Time) *serverSlot {
	if slot == nil || !slot.usable || int(sel.tries) >= failed || cfg.mayBeTakenOut(slot.server, now) {
		return nil
	}
	slot.server.clearableMark.Store(slot.server.failedAt.Load())
	return cfg.reserveSlot(sel, slot)
}

// reserveSlot makes the slot's server the candidate and reserves a connection on it. It returns nil
// if the server is full.
func (cfg *serviceConfig) reserveSlot(sel *selection, slot *serverSlot) *serverSlot {
	if sel.index = int16(slot.server.index); !cfg.tryReserveFor(slot, sel) {
		return nil
	}
	return slot
}
