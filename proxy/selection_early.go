package proxy

import "net/netip"

// refusesAllDown reports whether a client is refused because all servers fail their health checks.
// A client that is for the abuse server is not.
func (s *service) refusesAllDown(client netip.Addr) bool {
	if !s.refusing.Load() {
		return false
	}
	return s.config.Load().passesClientACL(canonicalAddr(client))
}

// refusesEarly reports whether a client is certain to get no server (deniedByACL or
// refusesAllDown), and counts the refusal. It lets the caller refuse before the cost of a TLS
// handshake.
func (s *service) refusesEarly(client netip.Addr) (Cause, bool) {
	sel := selection{refusal: refusedACL}
	if !s.deniedByACL(client) {
		sel.refusal = refusedAllDown
		if !s.refusesAllDown(client) {
			return causeUnset, false
		}
	}
	if sel.refusal == refusedACL {
		s.config.Load().admitByClientACL(canonicalAddr(client)) // to count the hit
	}
	s.countRefusal(sel.refusal, client)
	return sel.cause(), true
}
