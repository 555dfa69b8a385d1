package backend

import (
	"net/netip"

	"pen/state"
)

// AdoptAt takes over a connection that another node began: the connection counts towards its server's
// connections until Release, even beyond the limit. The server had the address addr and the slot index
// at that time. AdoptAt returns the server that has this address now, preferably in the same slot. If
// there is none, it returns a new Server without a slot, like one that was removed while it had
// connections.
func (s *Service) AdoptAt(index int, addr netip.AddrPort) *Server {
	v := s.config.Load().serverWith(index, addr)
	if v == nil {
		gone := &state.Server{
			Host: addr.Addr().String(), IP: addr.Addr(),
			Port: addr.Port(),
		}
		v = newServer(serverKeyOf(max(index, state.Abuse), gone), gone, viewContext{})
	}
	s.Adopt(v)
	return v
}

// serverWith returns a server with that address, if possible the one in slot index; nil: none.
func (cfg *serviceConfig) serverWith(index int, addr netip.AddrPort) *Server {
	has := func(slot *serverSlot) bool {
		return slot != nil && slot.server.addr.Port() == addr.Port() && slot.server.addr.Addr().Unmap() == addr.Addr()
	}
	if slot := cfg.slot(index); has(slot) {
		return slot.server
	}
	for slot := range cfg.allSlots() {
		if has(slot) {
			return slot.server
		}
	}
	return nil
}
