package control

import (
	"sync"
	"time"
)

// The burst allows for a person's typing mistakes. The interval keeps all ports together below one
// line a second.
const (
	logBurst    = 5
	logInterval = 10 * time.Second
)

// LogLimiter bounds the lines that peers can cause: five at once, then one in ten seconds. The zero
// value is ready, and safe for concurrent use.
type LogLimiter struct {
	mu     sync.Mutex // guards fullAt
	fullAt time.Time  // when a full burst is allowed again
}

// Allow reports whether a line may be logged now.
func (l *LogLimiter) Allow() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	debt := max(l.fullAt.Sub(now), 0) + logInterval
	if debt > logBurst*logInterval {
		return false
	}
	l.fullAt = now.Add(debt)
	return true
}
