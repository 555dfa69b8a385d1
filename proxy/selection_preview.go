package proxy

import (
	"net/netip"
	"time"

	"pen/proxy/internal/affinity"
	"pen/state"
)

// choiceReason returns why the selection arrived at the server with that index.
func (cfg *serviceConfig) choiceReason(sel *selection, index int) affinity.Reason {
	switch {
	case index == state.Emergency:
		return affinity.ByEmergency
	case index == state.Abuse:
		return affinity.ByAbuse
	case sel.tries > 1 || len(cfg.slots) > 1 && int(sel.remaining) < len(cfg.slots):
		return affinity.ByFailover
	case sel.origin == byMemory:
		return affinity.ByMemory
	case sel.origin == byFollowing:
		return affinity.ByFollowing
	}
	return affinity.Reason(cfg.algorithm)
}

// anyServerFull reports whether an otherwise available server is at its soft connection limit.
func (s *service) anyServerFull() bool {
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	for i := range cfg.slots {
		slot := &cfg.slots[i]
		if slot.usable && slot.soft > 0 && slot.server.conns.Load() >= int64(slot.soft) && !cfg.isSkipped(slot.server, now) {
			return true
		}
	}
	return false
}

// previewChoice returns the server that a client would get, and why. known is its server in the
// affinity table. It reserves nothing and does not advance the balancing state.
func (s *service) previewChoice(client netip.Addr, known int, now state.Time) (int, affinity.Reason) {
	cfg := s.config.Load()
	sel := s.newSelection(client, 0, known, -1, now, false)
	hangFilter := s.hangFilterFor(cfg, client, now)
	for sel.advance(cfg) {
		slot := cfg.slot(int(sel.index))
		if slot != nil && cfg.isEligible(slot, &sel, client, now, hangFilter) && slot.server.conns.Load() < sel.connLimit(slot) {
			return int(sel.index), cfg.choiceReason(&sel, int(sel.index))
		}
	}
	if sel.refusal == refusedACL {
		return state.None, affinity.ByDenial
	}
	return state.None, affinity.ByNoServer
}
