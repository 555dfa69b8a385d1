package vip

import (
	"context"
	"slices"
	"time"
)

// placed returns where the addresses are, as of the last check. The caller must not change it.
func (v *VIP) placed() []placement { return *v.placements.Load() }

// publishPlacements tells the other loops if an address's interface has changed.
func (v *VIP) publishPlacements(links []link, have []kernelAddr) {
	if now := placementsOf(v.set.Load(), links, have); !slices.Equal(now, v.placed()) {
		v.placements.Store(&now)
		v.wakeFence.Send()
		v.wakeUpkeep.Send()
	}
}

// upkeepLoop keeps what hooks into the addresses' interfaces in step with them, until ctx ends. That
// can take long, and so is not left to the loops of the fence and the addresses.
func (v *VIP) upkeepLoop(ctx context.Context) {
	var failures logLimiter
	var again <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-v.wakeUpkeep:
		case <-again:
		}
		again = nil
		if err := v.forwarder.keepUp(); err != nil {
			again = time.After(idleInterval)
			if times, ok := failures.allow(time.Now()); ok {
				v.log.Error("connections are not forwarded to draining nodes", "err", err, "times", times)
			}
		}
	}
}
