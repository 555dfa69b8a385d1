// Package ticks has everything that looks now and then do so at the same moments: a process
// that wakes up costs more than what it does then.
package ticks

import "time"

// Until is how long to wait for the next moment at which everything in this process
// looks that does so each d.
func Until(d time.Duration) time.Duration {
	now := time.Now()
	return now.Truncate(d).Add(d).Sub(now)
}
