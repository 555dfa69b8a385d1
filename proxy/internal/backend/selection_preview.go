package backend

import (
	"net/netip"
	"time"

	"pen/internal/base/inet"
	"pen/proxy/internal/affinity"
	"pen/state"
)

// choiceReason returns why the selection arrived at the server with that index.
func (cfg *serviceConfig) choiceReason(sel *Selection, index int) affinity.Reason {
	switch {
	case index == state.Emergency:
		return affinity.ByEmergency
	case index == state.Abuse:
		return affinity.ByAbuse
	case sel.tries > 1 || (len(cfg.slots) > 1 && int(sel.remaining) < len(cfg.slots)):
		return affinity.ByFailover
	case sel.origin == byMemory:
		return affinity.ByMemory
	case sel.origin == byFollowing:
		return affinity.ByFollowing
	}
	return affinity.Reason(cfg.algorithm)
}

// AnyServerFull reports whether an otherwise available server is at its soft connection limit.
func (s *Service) AnyServerFull() bool {
	cfg, now := s.config.Load(), s.reporter.clock.At(time.Now())
	for i := range cfg.slots {
		slot := &cfg.slots[i]
		if slot.usable && slot.soft > 0 && slot.server.conns.Load() >= int64(slot.soft) && !cfg.isSkipped(slot.server, now) {
			return true
		}
	}
	return false
}

// Preview returns the server that a client would get, and why. known is its server in the
// affinity table. It reserves nothing and does not advance the balancing state, but like any
// selection it may mark a hanging server as silent. It leaves out the last resort, pickAmongFailed.
func (s *Service) Preview(client netip.Addr, known int, now state.Time) (int, affinity.Reason) {
	cfg := s.config.Load()
	if cfg.HashesKey() && cfg.passesClientACL(client) {
		return cfg.previewByKey(client, now)
	}
	sel := s.newSelection(client, 0, known, -1, now, false)
	hangFilter := s.hangFilterFor(cfg, client, now)
	s.chooseSubstitute(cfg, &sel, client, now, hangFilter, false)
	for sel.advance(cfg) {
		slot := cfg.slot(int(sel.index))
		if slot != nil && cfg.isEligible(slot, &sel, client, now, hangFilter) && slot.server.conns.Load() < sel.connLimit(slot) {
			return int(sel.index), cfg.choiceReason(&sel, int(sel.index))
		}
	}
	if sel.refusal == RefusedACL {
		return state.None, affinity.ByDenial
	}
	return state.None, affinity.ByNoServer
}

// HasLimits reports whether any server has a connection limit.
func (s *Service) HasLimits() bool {
	for slot := range s.config.Load().allSlots() {
		if slot.soft > 0 {
			return true
		}
	}
	return false
}

// IsFull reports whether v is at its connection limit, for a client with affinity to it.
func (s *Service) IsFull(v *Server) bool {
	slot, sel := s.config.Load().slot(v.index), Selection{index: int16(v.index), remembered: int16(v.index)}
	return slot != nil && slot.server == v && v.conns.Load() >= sel.connLimit(slot)
}

// RememberedServer returns the client's server in the affinity table, or nil.
func (s *Service) RememberedServer(client netip.Addr, now state.Time) *Server {
	return s.Server(s.affinity.ServerOf(inet.Canonical(client), now))
}

// AllFull reports whether there are eligible regular servers, and all of them are at their connection
// limit, for a client with affinity to own. own may be nil.
func (s *Service) AllFull(own *Server, client netip.Addr, now state.Time) (full bool) {
	cfg, remembered := s.config.Load(), int16(state.None)
	if own != nil {
		remembered = int16(own.index)
	}
	for i := range cfg.slots {
		slot, sel := &cfg.slots[i], Selection{index: int16(i), remembered: remembered}
		if !cfg.isEligible(slot, &sel, inet.Canonical(client), now, noHangFilter) {
			continue
		}
		if full = slot.server.conns.Load() >= sel.connLimit(slot); !full {
			break
		}
	}
	return full
}
