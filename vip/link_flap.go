package vip

import (
	"fmt"
	"time"
)

// A link that comes and goes would take the address along each time: whoever
// gets it must tell all neighbours, and the connections of the one before are lost.
const (
	// flapWindow is for how long a loss of the carrier is held against the link.
	flapWindow = time.Minute
	// minDamping is for how long the carrier must stand after the second loss, and
	// maxDamping after any further one. All nodes may hang on the same switch: so
	// long nobody has the address after it has come to rest.
	minDamping, maxDamping = time.Second, 2 * time.Second
	// maxLosses are remembered: more would not make the wait longer.
	maxLosses = 6
)

// A flapHistory is what is remembered of the links' ups and downs, all taken as one.
// The zero value has seen nothing.
type flapHistory struct {
	seen, up bool
	since    time.Time   // of being up or down
	losses   []time.Time // the newest, oldest first
	total    uint64
}

// observe takes over what the links are now, and reports whether that is a loss.
func (f *flapHistory) observe(now time.Time, up bool) (lost bool) {
	if f.seen && f.up == up {
		return false
	}
	lost = f.seen && !up
	f.seen, f.up, f.since = true, up, now
	if lost {
		f.total++
		f.losses = append(f.losses, now)
		f.losses = f.losses[max(0, len(f.losses)-maxLosses):]
	}
	return lost
}

// damping is for how long the carrier must stand before an address may come here.
// The first loss costs nothing: a switch that starts once is no flapping.
func (f *flapHistory) damping(now time.Time) (d time.Duration, losses int) {
	for _, at := range f.losses {
		if now.Sub(at) < flapWindow {
			losses++
		}
	}
	if losses < 2 {
		return 0, losses
	}
	return min(minDamping<<(losses-2), maxDamping), losses
}

// dampingError says what keeps addresses from coming here although there is a
// carrier. Nil: nothing.
func (f *flapHistory) dampingError(now time.Time) error {
	d, losses := f.damping(now)
	if !f.up || now.Sub(f.since) >= d {
		return nil
	}
	return fmt.Errorf("the carrier was lost %d times within a minute: it must stand for %v first", losses, d)
}
