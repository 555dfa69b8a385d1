package proxy

import (
	"net/netip"

	"pen/state"
)

// With follow a service looks into the memory of another one first: a client gets the server on the
// machine that it has there. It looks at that service alone, not at whom that one follows, so two
// may follow each other. Where that machine has no server here, or new clients pass it by, the client is
// treated as if nothing was followed.

// followedServer returns the server on the machine that the client has in the service that is followed;
// state.None if there is none to be had.
func (s *service) followedServer(cfg *serviceConfig, client netip.Addr, now state.Time) int {
	other := s.followed.Load()
	if other == nil {
		return state.None
	}
	i := cfg.sameMachine(other.config.Load(), other.affinity.ServerOf(client, now))
	if i == state.None || cfg.isSkipped(cfg.slots[i].server, now) {
		return state.None
	}
	return i
}

// sameMachine returns the server with the address of server i of another service. If several have it
// there or here, the first stands for the first, and so on; who has no partner gets the first.
func (cfg *serviceConfig) sameMachine(other *serviceConfig, i int) int {
	if !other.usable(i) {
		return state.None
	}
	nth, first := 0, state.None
	for k := range i {
		if other.usable(k) && other.slots[k].server.onMachineOf(other.slots[i].server) {
			nth++
		}
	}
	for k := range cfg.slots {
		if !cfg.usable(k) || !cfg.slots[k].server.onMachineOf(other.slots[i].server) {
			continue
		}
		if nth == 0 {
			return k
		}
		nth--
		if first == state.None {
			first = k
		}
	}
	return first
}

// onMachineOf reports whether two servers have the same address, whatever their ports.
func (id serverKey) onMachineOf(other *server) bool {
	return id.path == other.path && id.addr.Addr() == other.addr.Addr()
}

// linkFollowed tells services whom they follow.
func linkFollowed(fronts map[string]*frontend) {
	for _, f := range fronts {
		var followed *service
		if other := fronts[f.config.Load().Follow]; other != nil && other != f {
			followed = other.service
		}
		f.followed.Store(followed)
	}
}
