package backend

import (
	"context"
	"net/netip"
	"slices"

	"pen/internal/base/inet"
	"pen/state"
)

// A kept HTTP connection can change its server between two requests, and a UDP flow between two
// datagrams. That happens if the server is leaving (see IsLeaving), and as a rule only if another
// server would take the client. A silent server is not leaving, because silence is a guess from the
// traffic of other clients.

// IsLeaving reports whether v should lose its kept connections and flows. It takes no lock, so each
// request may ask.
func (s *Service) IsLeaving(v *Server, now state.Time) bool { return s.config.Load().isLeaving(v, now) }

func (cfg *serviceConfig) isLeaving(v *Server, now state.Time) bool {
	slot, wanted := cfg.slot(v.index), v.operatorState()
	switch {
	case cfg.isRemoved(v), wanted == state.Leave, wanted == state.Maint, v.isDisabled(now), cfg.isDown(v):
		return true
	case cfg.Protocol == state.UDP && v.index == state.Emergency && cfg.hasSoundServer(now):
		// A flow leaves the emergency server once a regular server is sound: no check would show that
		// the emergency server has failed, and a flow may never end.
		return true
	case cfg.Protocol == state.UDP:
		// A server rate-limits its ICMP errors per address, so one flow's error has to count for all
		// flows. With `transparent` each flow gets its own errors, and the server may reject just one
		// client.
		return v.isBlacklisted(now, cfg.Blacklist) && !cfg.Transparent
	}
	// A failure mark does not count here: it is about new connections, and this connection works.
	return cfg.isRelieved(slot, now)
}

func (cfg *serviceConfig) isRemoved(v *Server) bool {
	slot := cfg.slot(v.index)
	return slot == nil || slot.server != v || !slot.usable
}

// hasSoundServer reports whether a regular server is available. Without health checks, the server must
// also have no failure mark, not even an expired one.
func (cfg *serviceConfig) hasSoundServer(now state.Time) bool {
	return slices.ContainsFunc(cfg.slots, func(slot serverSlot) bool {
		return slot.usable && !cfg.isSkipped(slot.server, now) && (cfg.check != nil || slot.server.failedAt.Load() == 0)
	})
}

// MustLeave reports whether a client's next request or datagram needs another server than v: v is
// leaving, and the client would get another one. Otherwise v is better than nothing. An HTTP request
// also leaves v if it can wait in the queue for another server, or if v's health check forbids all
// clients. A flow also leaves a removed server.
func (s *Service) MustLeave(v *Server, client netip.Addr, now state.Time) bool {
	cfg := s.config.Load()
	if !cfg.isLeaving(v, now) {
		return false
	}
	client = inet.Canonical(client)
	if other, _ := s.Preview(client, s.affinity.ServerOf(client, now), now); other != state.None {
		return s.Server(other) != v
	}
	if cfg.Protocol == state.UDP {
		// A flow leaves a removed server even without a substitute, since no command could refer to
		// that server later to end the flow.
		return cfg.isRemoved(v)
	}
	return cfg.isForbidden(v) || (cfg.Queue.Places > 0 && !cfg.Stubborn && s.AllFull(v, client, now))
}

// TakesBack reports whether v is a regular server of this service, and available to a client that
// belongs to it.
func (s *Service) TakesBack(v *Server, client netip.Addr, now state.Time) bool {
	return s.CookieServer(v.index, client, now) == v
}

// SelectKept is Select for a request that needs a new connection, although its client has kept one to
// the server in slot kept. That server is the first choice even without stickiness, since a login may be
// under way there. The caller must have checked Admits and TakesBack.
func (s *Service) SelectKept(client netip.Addr, kept int, now state.Time) Selection {
	_, slot := s.affinity.Record(inet.Canonical(client), now)
	return Selection{clientSlot: int32(slot), index: int16(kept), remembered: int16(kept), origin: byMemory}
}

// NoteRequest renews the client's affinity entry for a request that uses a kept connection, and so has
// no selection. Otherwise `tracking` would forget a busy client.
func (s *Service) NoteRequest(client netip.Addr, now state.Time) {
	if cfg := s.config.Load(); cfg.Tracking > 0 && cfg.RemembersClients() {
		s.affinity.Renew(inet.Canonical(client), now)
	}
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

// AwaitLeaving waits until Change.Finish has found a leaving server that has connections. It returns
// false when ctx has ended. Only one goroutine may call it.
func (s *Service) AwaitLeaving(ctx context.Context) bool {
	select {
	case <-s.leaving:
		return true
	case <-ctx.Done():
		return false
	}
}

// noteLeaving wakes AwaitLeaving if a leaving or removed server has connections. Only Change.Finish
// may call it.
func (s *Service) noteLeaving(cfg *serviceConfig, now state.Time) {
	found := len(s.removed) > 0
	for slot := range cfg.allSlots() {
		found = found || (slot.server.conns.Load() > 0 && cfg.isLeaving(slot.server, now))
	}
	if found {
		s.leaving.Send()
	}
}
