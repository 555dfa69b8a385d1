package backend

import (
	"context"
	"net/netip"

	"pen/internal/base/inet"
	"pen/state"
)

// An HTTP client keeps its connection for many requests, and can change its server between two of
// them. A mark or silence is no reason to: they are about new connections, and this one works.

// IsLeaving reports whether v should lose its kept connections: it is down by its checks, in leave
// or maint, disabled, a relieved backup, or no longer configured. It takes no lock, so each request
// may ask.
func (s *Service) IsLeaving(v *Server, now state.Time) bool { return s.config.Load().isLeaving(v, now) }

func (cfg *serviceConfig) isLeaving(v *Server, now state.Time) bool {
	slot, wanted := cfg.slot(v.index), v.operatorState()
	return slot == nil || slot.server != v || !slot.usable ||
		wanted == state.Leave || wanted == state.Maint || v.isDisabled(now) || cfg.isDown(v) || cfg.isRelieved(slot, now)
}

// MustLeave reports whether a client's next request needs another server than v: v is leaving, and
// the client would get another one, at once or through the queue. Otherwise v is better than a
// refusal, unless its check forbids it.
func (s *Service) MustLeave(v *Server, client netip.Addr, now state.Time) bool {
	cfg := s.config.Load()
	if !cfg.isLeaving(v, now) {
		return false
	}
	client = inet.Canonical(client)
	other, _ := s.Preview(client, s.affinity.ServerOf(client, now), now)
	return other != state.None || cfg.isForbidden(v) || cfg.Queue.Places > 0 && !cfg.Stubborn && s.AllFull(v, client, now)
}

// HasWaiting reports whether clients wait in the queue. Kept connections then make room for them.
func (s *Service) HasWaiting() bool { return s.queue.length.Load() > 0 }

// AwaitWaiting waits until a client has been queued. It returns false when ctx has ended. Only one
// goroutine may call it.
func (s *Service) AwaitWaiting(ctx context.Context) bool {
	select {
	case <-s.waiting:
		return true
	case <-ctx.Done():
		return false
	}
}

// AwaitLeaving waits until Configure has found a leaving server that has connections. It returns
// false when ctx has ended. Only one goroutine may call it.
func (s *Service) AwaitLeaving(ctx context.Context) bool {
	select {
	case <-s.leaving:
		return true
	case <-ctx.Done():
		return false
	}
}

// noteLeaving wakes AwaitLeaving if there is a reason. Only Configure may call it.
func (s *Service) noteLeaving(cfg *serviceConfig, now state.Time) {
	found := len(s.removed) > 0
	for slot := range cfg.allSlots() {
		found = found || slot.server.conns.Load() > 0 && cfg.isLeaving(slot.server, now)
	}
	if found {
		s.leaving.Send()
	}
}
