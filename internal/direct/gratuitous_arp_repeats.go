package direct

import (
	"net/netip"
	"time"
)

// This is when gratuitous ARP is sent for the addresses for which this package itself answers.
// neigh.Gratuitous builds the frame. Package vip has a schedule of its own: it defends its
// addresses against other claims, and these are only made known.

// garpSchedule says when each address is to be announced: at once, and twice more, for
// the first may be lost. Neighbours that had it elsewhere learn of the move by that.
type garpSchedule map[netip.Addr]announcement

type announcement struct {
	sent int
	next time.Time
}

// shouldSend reports whether addr is to be announced now, and notes that.
func (g *garpSchedule) shouldSend(addr netip.Addr, now time.Time) bool {
	if *g == nil {
		*g = garpSchedule{}
	}
	n := (*g)[addr]
	const times = 3
	if n.sent == times || now.Before(n.next) {
		return false
	}
	(*g)[addr] = announcement{n.sent + 1, now.Add(time.Second)}
	return true
}

// forgetUnless forgets addresses that are gone, so that they are announced when they return.
func (g garpSchedule) forgetUnless(wanted func(netip.Addr) bool) {
	for addr := range g {
		if !wanted(addr) {
			delete(g, addr)
		}
	}
}
