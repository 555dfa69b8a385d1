package election

import "time"

// Preemptor is a node that would have the address rather than the one that has it.
type Preemptor struct {
	ID    string
	Since time.Time // since when it has been ready without a break
	Ready bool      // it is now: eligible, of a better priority, caught up
}

// ShouldPreempt reports whether the address should move to a preemptor: when it has been ready
// for as long as asked, in the eyes of this leader too. Asked is zero for never.
// One that was not ready for a moment, or was started again, begins anew.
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
