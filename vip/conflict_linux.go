package vip

import (
	"net"
	"slices"
	"time"

	"pen/internal/host/neigh"
)

// onFrame handles an ARP or neighbour discovery frame from an interface of the virtual addresses.
func (v *VIP) onFrame(on string, frame []byte, arrived time.Time) {
	m, ok := neigh.Parse(frame)
	if !ok || !m.Claims() {
		return
	}
	v.onClaim(on, m, arrived)
	if v.deflection.isAskedByHolder(m) && !v.deflection.needed.Swap(true) {
		v.wakeAddresses.Send()
	}
}

// onClaim handles every address claim seen on a segment, most of which are not about our addresses.
func (v *VIP) onClaim(on string, m neigh.Message, arrived time.Time) {
	if !slices.Contains(v.set.Load().addrs, m.Sender) {
		return
	}
	// Check the lease itself and its start time, not only State. After a pause of this process the
	// socket holds legitimate claims of the node that held the address meanwhile, and the loops may
	// not have noticed yet that our lease ended.
	w, left := v.currentDesired()
	v.mu.Lock()
	defer v.mu.Unlock()
	isOwn := func(mac net.HardwareAddr) bool {
		return slices.ContainsFunc(v.ownMACs, func(own net.HardwareAddr) bool { return equalMAC(own, mac) })
	}
	by := rival{on, m.Sender, m.MAC.String()}
	switch {
	case isOwn(m.MAC):
	case !v.state.Answering || !v.state.Held || left == 0 || !w.Answer || arrived.Before(v.leaseStart):
		v.rivals.noteHolder(by)
	default:
		v.rivals.add(by, m.Reply && isOwn(m.To), time.Now())
		v.wakeAddresses.Send()
	}
}

// recordConflicts records and logs the claims that have proved wrongful, and reports whether there
// were any.
func (v *VIP) recordConflicts() (contested bool) {
	var news []Conflict
	v.update(func(_ *loopState, s *State) {
		if !v.want.Hold || !v.want.Answer {
			v.rivals.pending = nil
		}
		// The lease is known to have been valid up to confirmed, because a quorum's lease ends at most
		// a fence timeout after the heartbeat that renewed it was sent.
		confirmed := v.want.Until.Add(-time.Duration(v.fenceTime.Load()))
		for _, by := range v.rivals.takeWrongful(v.leaseStart, confirmed) {
			contested = true
			if c, isNews := s.conflict(by, v.rivals.former[by.link] == by.mac); isNews {
				news = append(news, c)
			}
		}
	})
	for _, c := range news {
		if c.Remnant {
			v.log.Warn("the former holder still claims an address; its machine may have been paused", "vip", c.Addr, "iface", c.Link, "mac", c.MAC)
		} else {
			v.log.Error("another machine claims an address of ours; find it by its MAC", "vip", c.Addr, "iface", c.Link, "mac", c.MAC)
		}
	}
	return contested
}
