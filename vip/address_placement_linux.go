package vip

import "slices"

// placed returns where the addresses are, as of the last check. The caller must not change it.
func (v *VIP) placed() []placement { return *v.placements.Load() }

// publishPlacements tells the other loops if an address's interface has changed.
func (v *VIP) publishPlacements(links []link, have []kernelAddr) {
	if now := placementsOf(v.set.Load(), links, have); !slices.Equal(now, v.placed()) {
		v.placements.Store(&now)
		v.wakeFence.Send()
		v.wakeForwarder.Send()
		v.wakeFilters.Send()
		v.mu.Lock()
		v.signalChange()
		v.mu.Unlock()
	}
}
