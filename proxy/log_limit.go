package proxy

import (
	"sync/atomic"
	"time"
)

// Minimum intervals between repeated log lines. Counters still count every event.
const (
	acceptPauseLogEvery = 10 * time.Second // a listener paused for lack of system resources
	shortageLogEvery    = time.Minute      // anything else that has run out
)

// logLimiter keeps a warning from coming too often. The zero value has never warned.
type logLimiter struct{ last atomic.Pointer[time.Time] }

// allow reports whether the caller may log. It returns true at most once per span.
func (l *logLimiter) allow(now time.Time, span time.Duration) bool {
	last := l.last.Load()
	if last != nil && now.Sub(*last) < span {
		return false
	}
	turn := now
	return l.last.CompareAndSwap(last, &turn)
}
