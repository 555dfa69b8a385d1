package proxy

import "net/netip"

// refusesAtAccept is refusesEarly for an entry. That the entry's own servers are down is no reason
// to refuse a client that may be routed elsewhere or get a response from pen.
func (f *frontend) refusesAtAccept(client netip.Addr) (Cause, bool) {
	if (f.dispatches() || f.errorPage.Load() != nil) && !f.deniedByACL(client) {
		return causeUnset, false
	}
	return f.refusesEarly(client)
}
