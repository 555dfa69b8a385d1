package backend

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"pen/internal/base/wait"
	"pen/proxy/internal/affinity"
	"pen/state"
)

// A WebSocket sends no further requests, so nothing would renew its key. The service renews such keys
// itself, and puts back those that the table has lost all the same, as to a flood of new keys.

// longestRenewal is the interval of renewals if `tracking` is long, or off.
const longestRenewal = time.Minute

// heldKeys has the keys of the open tunnels. So there are no more of them than connections.
type heldKeys struct {
	begun wait.Signal // wakes renewHeldKeys

	mu   sync.Mutex // guards keys
	keys map[netip.Addr]heldKey
}

type heldKey struct {
	tunnels int
	server  *Server // of the latest one
}

// HoldKey keeps a key in the affinity table until ReleaseKey, for a tunnel to the regular server v.
func (s *Service) HoldKey(key netip.Addr, v *Server) {
	h := &s.held
	h.mu.Lock()
	if h.keys == nil {
		h.keys = map[netip.Addr]heldKey{}
	}
	h.keys[key] = heldKey{h.keys[key].tunnels + 1, v}
	h.mu.Unlock()
	h.begun.Send()
}

// ReleaseKey undoes one HoldKey. `tracking` counts from now.
func (s *Service) ReleaseKey(key netip.Addr, now state.Time) {
	s.renewKey(key, now)
	h := &s.held
	h.mu.Lock()
	defer h.mu.Unlock()
	if held := h.keys[key]; held.tunnels > 1 {
		h.keys[key] = heldKey{held.tunnels - 1, held.server}
	} else {
		delete(h.keys, key)
	}
}

func (h *heldKeys) serverOf(key netip.Addr) *Server {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.keys[key].server
}

func (h *heldKeys) all() []netip.Addr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Keys(h.keys))
}

// serverOfKey returns the key's server in the affinity table, or state.None. It first puts a held key
// back that the table has lost.
func (s *Service) serverOfKey(key netip.Addr, now state.Time) int {
	known := s.affinity.ServerOf(key, now)
	if known != state.None {
		return known
	}
	if v := s.held.serverOf(key); v != nil && !s.config.Load().isRemoved(v) {
		s.affinity.SwapServer(key, state.None, v.index, affinity.ByMemory, now)
		return s.affinity.ServerOf(key, now)
	}
	return state.None
}

func (s *Service) renewKey(key netip.Addr, now state.Time) {
	if s.serverOfKey(key, now) != state.None {
		s.affinity.Renew(key, now)
	}
}

// renewHeldKeys runs until ctx ends. It sleeps while no key is held.
func (s *Service) renewHeldKeys(ctx context.Context) {
	for {
		select {
		case <-s.held.begun:
		case <-ctx.Done():
			return
		}
		for held := true; held && wait.Sleep(ctx, s.config.Load().renewalInterval()); {
			keys := s.held.all()
			for _, key := range keys {
				s.renewKey(key, s.reporter.clock.At(time.Now()))
			}
			held = len(keys) > 0
		}
	}
}

func (cfg *serviceConfig) renewalInterval() time.Duration {
	if cfg.Tracking <= 0 {
		return longestRenewal
	}
	return min(longestRenewal, time.Duration(cfg.Tracking)*time.Second/4)
}
