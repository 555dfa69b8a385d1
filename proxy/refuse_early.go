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

// refusesAtAccept is refusesEarly for an entry. That the entry's own servers are down is no reason
// to refuse a client that may be routed elsewhere or get a response from pen.
func (f *frontend) refusesAtAccept(client netip.Addr) (Cause, bool) {
	if (f.dispatches() || f.errorPage.Load() != nil) && !f.deniedByACL(client) {
		return causeUnset, false
	}
	return f.refusesEarly(client)
}
