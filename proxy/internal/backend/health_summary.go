package backend

import (
	"slices"

	"pen/state"
)

// AllFailed reports whether all regular servers have a failure mark or fail their checks, as far as
// this node knows. Servers that an operator has taken out are ignored.
func (s *Service) AllFailed(now state.Time) bool {
	cfg := s.config.Load()
	failed, left := false, false
	for i := range cfg.slots {
		if v := cfg.slots[i].server; cfg.slots[i].usable && !v.isTakenOut(now) {
			marked := v.failedAt.Load() != 0 || v.down.Load() != nil
			failed, left = failed || marked, left || !marked
		}
	}
	return failed && !left
}

// AnyFailedSince reports whether any regular server got its failure mark or went down after since.
func (s *Service) AnyFailedSince(since state.Time) bool {
	return slices.ContainsFunc(s.config.Load().slots, func(slot serverSlot) bool {
		failedAt := max(state.Time(slot.server.failedAt.Load()), slot.server.downNow().Since)
		return failedAt != 0 && failedAt > since
	})
}

// unansweredAfter is the time in milliseconds after which a server that has pending connects and
// completes none counts as stalled.
const unansweredAfter = state.Time(100)

// AnyConnectStalled reports whether any regular server has pending connects and has completed none for a
// while. Such a server has not failed yet: that takes the full connect timeout.
func (s *Service) AnyConnectStalled(now state.Time) bool {
	return slices.ContainsFunc(s.config.Load().slots, func(slot serverSlot) bool {
		return slot.server.connects.Load() > 0 && now-state.Time(slot.server.lastAccept.Load()) >= unansweredAfter
	})
}
