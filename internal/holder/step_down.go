package holder

import (
	"context"
	"time"

	"pen/vip"
)

// leaseLost handles an unplanned loss of the lease. It removes the addresses at once, but resets
// connections only when they clearly will not come back: a leader that stalled briefly often
// regains the lease.
func (v *Holder) leaseLost(ctx context.Context, term uint64) {
	v.removeAddrs(term)
	v.Log.Warn("lease lost", "term", term)
	v.WaitFor(ctx, v.HeartbeatTimeout(), func() bool { return v.hasLease() || v.NewLeader(term) })
	if !v.hasLease() {
		v.resetConns(term)
	}
}

// transfer hands the addresses to a successor. This node first stops answering ARP and neighbour
// discovery, then the successor claims the addresses. Clients that still reach this node meanwhile
// are served or reset, never silently dropped.
func (v *Holder) transfer(ctx context.Context, term uint64) {
	v.OnEvent(TermEnding, term)
	v.stopAnswering(term)
	v.AnnounceRelease(term)
	// Wait even during shutdown. On a busy machine the successor may lead for a long time before it
	// has the addresses.
	v.WaitFor(context.WithoutCancel(ctx), TransferTimeout, func() bool { return v.hasLease() || v.SuccessorHolds(term) })
	if v.hasLease() {
		return // the transfer failed; connections are unaffected
	}
	time.Sleep(announceDelay)
	v.resetConns(term)
	v.removeAddrs(term)
}

// stop gives the addresses up because this process ends and no other node has
// taken them.
func (v *Holder) stop(term uint64) {
	v.stopAnswering(term)
	v.resetConns(term)
	v.removeAddrs(term)
	v.AnnounceRelease(term)
}

// stopAnswering stops answering ARP and neighbour discovery. Packets are still accepted.
func (v *Holder) stopAnswering(term uint64) {
	v.Address.SetDesired(vip.Desired{Hold: true, Until: time.Now().Add(TransferTimeout + v.HeartbeatTimeout()), Term: term})
	v.waitVIP(func(s vip.State) bool { return !s.Answering })
}

// resetConns resets all connections. While the addresses are here the resets reach the
// clients.
func (v *Holder) resetConns(term uint64) {
	v.OnEvent(TermEnding, term)
	v.Traffic.Standby()
}

// removeAddrs takes the addresses away.
func (v *Holder) removeAddrs(term uint64) {
	v.Address.SetDesired(vip.Desired{Term: term})
	v.waitVIP(func(s vip.State) bool { return s.Clear })
}
