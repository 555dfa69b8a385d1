package vip

import "time"

// A logLimiter lets a line of the log through once in a while, however often there is
// reason for it: what others do to us must not fill a disk. The zero value is
// ready.
type logLimiter struct {
	last    time.Time
	pending int // out since then
}

// logInterval is the shortest time between two lines.
const logInterval = time.Second

// allow reports whether to speak, and how often there was reason since it last did.
func (l *logLimiter) allow(now time.Time) (times int, ok bool) {
	l.pending++
	if !l.last.IsZero() && now.Sub(l.last) < logInterval {
		return 0, false
	}
	times = l.pending
	l.last, l.pending = now, 0
	return times, true
}
