package vip

import (
	"bytes"
	"net"
	"net/netip"
	"slices"
	"time"

	"pen/internal/neigh"
)

// sendProbes asks for the addresses.
func (n *NetworkWatch) sendProbes(e ProbeTasks, now time.Time) {
	send := false
	switch {
	case e.Probe > 0:
		send = n.series.shouldProbe(now, e.Probe)
	default:
		n.series.stop()
		if !e.Beacon {
			n.beacon = now // the first one is not beside the first announcements
		}
		if e.Beacon && now.Sub(n.beacon) >= beaconEvery {
			n.beacon, send = now, true
		}
	}
	n.mu.Lock()
	n.free = n.series.free(now, n.claimed)
	n.mu.Unlock()
	if !send {
		return
	}
	for _, t := range n.set.Load().targets {
		l := n.sockets[t.Link]
		if l != nil {
			_ = l.send(neigh.Request(l.link.MAC, netip.Addr{}, t.Addr, nil)) // nobody answers then
		}
	}
}

// onAddressProbe notes that another machine wants one of the addresses. Of two that ask at the
// same time the one with the lower address of its interface goes on (RFC 5227 2.1.1
// knows only that both see a conflict). It is called with mu held.
func (n *NetworkWatch) onAddressProbe(on string, mac net.HardwareAddr, at time.Time) {
	if n.tasks.Probe > 0 {
		i := slices.IndexFunc(n.ownLinks, func(l link) bool { return l.Name == on })
		if i >= 0 && bytes.Compare(mac, n.ownLinks[i].MAC) < 0 {
			n.claimed, n.by = at, mac
			wake(n.wakeup)
		}
	}
	if n.addressProbers.recordProbe(mac, at) {
		n.repliesUnheardAt = at
	}
}
