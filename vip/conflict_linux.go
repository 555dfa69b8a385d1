package vip

import (
	"net"
	"net/netip"
	"slices"
	"time"
)

// onClaim is told of every claim on a segment, most of which are none of ours,
// and for how long it has waited to be read.
func (v *VIP) onClaim(on string, addr netip.Addr, mac net.HardwareAddr, age time.Duration) {
	if !slices.Contains(v.set.Load().addrs, addr) {
		return
	}
	// The lease itself is asked, and since when it stands: after a pause of this
	// process what waits to be read are the rightful claims of who had the address
	// meanwhile, and the rest of us does not know yet that it is over.
	w, left := v.currentDesired()
	now := time.Now()
	v.mu.Lock()
	answering, own, begun := v.state.Answering && v.state.Held, v.ownMACs, v.leaseStart
	v.mu.Unlock()
	switch {
	case !answering || left == 0 || !w.Answer || now.Add(-age).Before(begun):
		return
	case slices.ContainsFunc(own, func(m net.HardwareAddr) bool { return equalMAC(m, mac) }):
		return
	}
	first := false
	v.update(func(_ *loopState, s *State) { first = s.conflict(on, addr, mac.String(), now) })
	if first {
		v.log.Error("another machine claims an address of ours; find it by its MAC", "vip", addr, "iface", on, "mac", mac.String())
	}
	v.mu.Lock()
	v.contested = true
	v.mu.Unlock()
	wake(v.wakeAddresses)
}
