package backend

import (
	"context"
	"time"

	"pen/state"
)

// FailsChecks reports whether health checks have marked v as down.
func (v *Server) FailsChecks() bool { return v.down.Load() != nil }

// mustReset reports whether v loses its connections because its checks have marked it down. With
// `on_down reset` the connections are spared if their clients would only be sent to v again, for lack of
// a better server. With single_primary alone they are spared until another server passes, since v may be
// the only primary, and have merely stalled.
func (s *Service) mustReset(v *Server, now state.Time) bool {
	cfg := s.config.Load()
	if cfg.OnDown == state.OnDownKeep || cfg.Protocol != state.TCP || !cfg.isDown(v) || v.conns.Load() == 0 {
		return false
	}
	if cfg.OnDown == state.OnDownReset {
		return cfg.hasOtherThan(v, now) || cfg.whenAllDown(now) != clientsStay
	}
	return cfg.Health.SinglePrimary && cfg.hasSuccessor(v, now)
}

// hasSuccessor reports whether a server other than v passes its checks and takes clients.
func (cfg *serviceConfig) hasSuccessor(v *Server, now state.Time) bool {
	for other := range cfg.othersThan(v) {
		if !other.isUnchecked() && !cfg.isUnavailable(other, now) {
			return true
		}
	}
	return false
}

// AwaitResets waits until servers must lose their connections after failed checks, see mustReset, and
// returns those servers. It returns such a server again after each further failed check, so that a
// connection that was still being established is reset too. It returns nil when ctx has ended, and has
// one caller at a time.
func (s *Service) AwaitResets(ctx context.Context) (down []*Server) {
	for len(down) == 0 {
		select {
		case <-ctx.Done():
			return nil
		case <-s.toReset:
		}
		now := s.reporter.clock.At(time.Now())
		for slot := range s.config.Load().allSlots() {
			if s.mustReset(slot.server, now) {
				down = append(down, slot.server)
			}
		}
	}
	return down
}
