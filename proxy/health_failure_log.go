package proxy

import (
	"sync"
	"time"
)

// failureLog is a row of failures of one server, as the log tells of it: at once, and then
// each time that it has lasted twice as long as at the last line. The zero value is no
// trouble.
type failureLog struct {
	mu               sync.Mutex // guards the rest
	count            int        // failures of this row
	since            time.Time  // of the first
	last             time.Time  // of the last
	loggedAt         time.Time  // when the log was told last; zero: never
	recoveryLoggedAt time.Time  // when it was told that the server answers
}

// failureLogReset ends a row in which nothing has failed for so long.
const failureLogReset = 10 * time.Minute

// recordFailure counts a failure. due tells that the log is to be told.
func (f *failureLog) recordFailure(now time.Time) (count int, since time.Time, shouldLog bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == 0 || now.Sub(f.last) > failureLogReset {
		f.count, f.since, f.loggedAt = 0, now, time.Time{}
	}
	f.count++
	f.last = now
	if shouldLog = f.loggedAt.IsZero() || now.Sub(f.since) >= max(2*f.loggedAt.Sub(f.since), shortageLogEvery); shouldLog {
		f.loggedAt = now
	}
	return f.count, f.since, shouldLog
}

// recordSuccess notes a success and reports whether the log is to hear of it. Without a blacklist
// time failures and successes may come by turns, all the time: then the row goes on, and
// there is a line for each that told of failures.
func (f *failureLog) recordSuccess(now time.Time, ends bool) (shouldLog bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if ends {
		f.count = 0
		return true
	}
	if shouldLog = f.loggedAt.After(f.recoveryLoggedAt); shouldLog {
		f.recoveryLoggedAt = now
	}
	return shouldLog
}
