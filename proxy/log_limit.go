package proxy

import (
	"sync/atomic"
	"time"
)

// How often the log is told of what goes on all the time; counters count each.
const (
	acceptPauseLogEvery = 10 * time.Second // a listener that waits for the system
	shortageLogEvery    = time.Minute      // anything else that has run out
)

// logLimiter keeps a warning from coming too often. The zero value has never warned.
type logLimiter struct{ last atomic.Pointer[time.Time] }

// allow reports whether the caller may log: one does in each span of time.
func (l *logLimiter) allow(now time.Time, span time.Duration) bool {
	last := l.last.Load()
	if last != nil && now.Sub(*last) < span {
		return false
	}
	turn := now
	return l.last.CompareAndSwap(last, &turn)
}
