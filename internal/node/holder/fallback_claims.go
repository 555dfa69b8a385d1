package holder

import (
	"time"

	"pen/cluster"
	"pen/vip"
)

// claimValid is how long another machine's claim of the address counts as evidence.
const claimValid = 1500 * time.Millisecond

// addrClaimed reports whether another machine has recently claimed the address. A holder counts only
// claims made after it took the address. A standby counts only claims made after a dead peer's lease
// would have expired.
func (f *Fallback) addrClaimed(e cluster.Evidence, s AnnouncerState, net vip.ProbeResult, now time.Time, hb time.Duration) bool {
	age := now.Sub(net.Claimed)
	if net.Claimed.IsZero() || age > claimValid {
		return false
	}
	if e.Holds == cluster.HoldsNothing {
		return f.outlivesPeer(age, e, hb)
	}
	if e.Holds == cluster.HoldsChallenger && net.Claimed.Before(f.since) {
		// The claim is older than the challenger's grant. Comparing it with s.Since, the time when this
		// node last took the address, is not enough: that time belongs to an earlier term until the
		// address is taken again, and remains so if a drain kept the address in between.
		return false
	}
	return net.Claimed.After(s.Since.Add(f.AnnounceDelay))
}

// claimExpiredFor returns cluster.Evidence.ClaimExpiredFor. A holder need not claim the address unasked,
// so the time without probes does not count. It is called with mu held.
func (f *Fallback) claimExpiredFor(e cluster.Evidence, net vip.ProbeResult, now time.Time) time.Duration {
	age := now.Sub(net.Claimed)
	if age <= claimValid || !f.outlivesPeer(age, e, f.heartbeat) {
		return 0
	}
	return max(min(age-claimValid, now.Sub(f.waitedAt)), time.Nanosecond)
}

// outlivesPeer reports whether a claim of that age is too recent to come from a peer that died when it fell
// silent.
func (f *Fallback) outlivesPeer(age time.Duration, e cluster.Evidence, hb time.Duration) bool {
	return age < e.Silence-hb-f.AnnounceDelay
}

// ClaimedBy returns the MAC address of the machine that has just claimed an address, or "".
func (f *Fallback) ClaimedBy() string {
	if net := f.probe.Result(); time.Since(net.Claimed) < 2*claimValid {
		return net.ClaimedBy
	}
	return ""
}
