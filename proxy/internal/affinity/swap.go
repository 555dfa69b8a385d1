package affinity

import (
	"net/netip"

	"pen/state"
)

// SwapServer is SetServer if the client's remembered server is still old, and reports whether it was.
func (at *Table) SwapServer(client netip.Addr, old, server int, why Reason, now state.Time) bool {
	s := at.overlay.lock(fingerprint(client))
	defer s.mu.Unlock()
	n, current := s.find(client), state.None
	e, saved := at.lookup(client, now)
	switch {
	case n != nil && !expired(n.used, now, at.config.Load().Tracking):
		current = n.server
	case n == nil && saved:
		current = e.Server
	}
	switch got := choiceAt(why, now); {
	case current != old:
		return false
	case n != nil:
		at.updateServer(s, n, server, now)
		n.counters.got = got
	default:
		at.add(s, overlayEntry{client: client, used: now, server: server, counters: clientCounters{got: got}, fresh: !saved}, now)
	}
	return true
}
