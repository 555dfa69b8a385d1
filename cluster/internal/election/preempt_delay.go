package election

import "time"

// Preemptor is a node that may take the address from the holder because of its priority.
type Preemptor struct {
	ID    string
	Since time.Time // since when it has been ready without a break
	Ready bool      // it is eligible, has a better priority and is caught up, see cluster/transfer_policy.go
}

// ShouldPreempt reports whether the address should move to the preemptor: it has been ready for the
// delay asked, both by its own account and as observed by this leader. A zero delay disables
// preemption. The delay starts over if the preemptor restarts or is briefly not ready.
func (p *TransferPolicy) ShouldPreempt(now time.Time, s Preemptor, asked time.Duration) bool {
	if !s.Ready {
		p.preemptor = ""
		return false
	}
	if s.ID != p.preemptor {
		p.preemptor, p.preemptorSince = s.ID, now
	}
	return asked > 0 && now.Sub(later(p.preemptorSince, s.Since)) >= asked
}
