package history

import (
	"slices"
	"sync"
	"time"
)

// LatestCount is how many requests a verdict rests on, at least. It keeps a few requests for one broken page
// from making an outage.
const LatestCount = 10

// Latest keeps the outcomes of the last LatestCount requests of each key, however old they are. The zero
// value is ready, and safe for concurrent use.
type Latest struct {
	mu    sync.Mutex
	byKey map[Key]trail // guarded by mu
}

// A trail is the growth of one key's counters.
type trail struct {
	seen  Requests // the counters at the last Record
	steps []step   // those that had requests, oldest first; LatestCount at most
}

type step struct {
	end   time.Time
	grown Requests
}

// Outcomes describe the latest requests of a key.
type Outcomes struct {
	Count                        uint64
	ErrorShare, ClientErrorShare float64       // from 0 to 1
	Idle                         time.Duration // since the last of them, to a Step
}

// Record takes the present counters of all keys. Call it every Step. Counters that have started again, as
// after the removal of a server, begin a new trail.
func (l *Latest) Record(now time.Time, counts map[Key]Requests) {
	l.mu.Lock()
	defer l.mu.Unlock()
	all := make(map[Key]trail, len(counts))
	for key, present := range counts {
		t := l.byKey[key]
		switch grown := present.since(t.seen); {
		case present.restarted(t.seen):
			t.steps = nil
		case grown.Total > 0:
			t.steps = append(t.steps, step{now, grown})
			t.steps = t.steps[max(len(t.steps)-LatestCount, 0):]
		}
		t.seen = present
		all[key] = t
	}
	l.byKey = all
}

// Forget drops the requests from before a time.
func (l *Latest) Forget(before time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for key, t := range l.byKey {
		t.steps = slices.DeleteFunc(t.steps, func(s step) bool { return s.end.Before(before) })
		l.byKey[key] = t
	}
}

// Outcomes describes all requests of the last one or two steps, and as many earlier ones as LatestCount
// needs. So a busy key follows a change in seconds, and a past burst does not outweigh a quiet present.
func (l *Latest) Outcomes(key Key, present Requests, now time.Time) (o Outcomes) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t := l.byKey[key]
	if present.restarted(t.seen) {
		return o
	}
	var errors, clientErrors float64
	for _, s := range slices.Backward(append(slices.Clip(t.steps), step{now, present.since(t.seen)})) {
		count := s.grown.Total
		if now.Sub(s.end) > Step {
			count = min(count, LatestCount-min(o.Count, LatestCount))
		}
		if count == 0 {
			continue
		}
		if o.Count == 0 {
			o.Idle = now.Sub(s.end)
		}
		o.Count += count
		errors += float64(s.grown.Errors*count) / float64(s.grown.Total)
		clientErrors += float64(s.grown.ClientErrors*count) / float64(s.grown.Total)
	}
	o.ErrorShare = errors / float64(max(o.Count, 1))
	o.ClientErrorShare = clientErrors / float64(max(o.Count, 1))
	return o
}
