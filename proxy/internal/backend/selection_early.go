package backend

import (
	"net/netip"

	"pen/internal/base/inet"
)

// RefusesAllDown reports whether a client is refused because all servers fail their health checks.
// A client that is for the abuse server is not.
func (s *Service) RefusesAllDown(client netip.Addr) bool {
	if !s.refusing.Load() {
		return false
	}
	return s.config.Load().passesClientACL(inet.Canonical(client))
}

// RefusesEarly reports whether a client is certain to get no server (DeniedByACL or
// RefusesAllDown), and counts the refusal. It lets the caller refuse before the cost of a TLS
// handshake.
func (s *Service) RefusesEarly(client netip.Addr) (why Refusal, refused bool) {
	switch {
	case s.DeniedByACL(client):
		why = RefusedACL
		s.config.Load().admitByClientACL(inet.Canonical(client)) // to count the hit
	case s.RefusesAllDown(client):
		why = RefusedAllDown
	default:
		return why, false
	}
	s.countRefusal(why, client)
	return why, true
}
