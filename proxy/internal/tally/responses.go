package tally

import (
	"runtime"
	"sync/atomic"
	"time"
)

// StatusClasses is the number of classes of responses: a status divided by 100, and 0 for a request
// that has ended without a response.
const StatusClasses = 6

// ResponseTimeBounds are the upper bounds of the histogram of response times.
var ResponseTimeBounds = [...]time.Duration{
	time.Millisecond, 2500 * time.Microsecond, 5 * time.Millisecond, 10 * time.Millisecond,
	25 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond, 250 * time.Millisecond, 500 * time.Millisecond,
	time.Second, 2500 * time.Millisecond, 5 * time.Second, 10 * time.Second, 30 * time.Second,
}

// ResponseCounts is a snapshot of Responses.
type ResponseCounts struct {
	ByClass [StatusClasses]uint64
	// ByTime counts each response at the first bound that its time does not exceed, or else last.
	ByTime [len(ResponseTimeBounds) + 1]uint64
	Micros uint64 // the sum of the response times
}

// Add adds other to c.
func (c *ResponseCounts) Add(other *ResponseCounts) {
	for i, n := range other.ByClass {
		c.ByClass[i] += n
	}
	for i, n := range other.ByTime {
		c.ByTime[i] += n
	}
	c.Micros += other.Micros
}

// Responses counts responses by status class and by time. Writers with different shard numbers
// share no cache line. The zero value is ready, and takes no further memory before its first count.
type Responses struct {
	shards atomic.Pointer[[]responseShard]
}

// responseShard fills three cache lines, and the allocator aligns a list of them.
type responseShard struct {
	micros  atomic.Uint64
	byClass [StatusClasses]atomic.Uint64
	byTime  [len(ResponseTimeBounds) + 1]atomic.Uint64
	_       [16]byte
}

// Count counts a response that took so long. Status 0 counts a request without a response, which
// has no time. A status above 599 counts as 5xx (RFC 9110, 15).
func (r *Responses) Count(shard uint32, status int, took time.Duration) {
	all := r.shards.Load()
	if all == nil {
		r.shards.CompareAndSwap(nil, new(make([]responseShard, runtime.GOMAXPROCS(0))))
		all = r.shards.Load()
	}
	s := &(*all)[shard%uint32(len(*all))]
	if s.byClass[min(status/100, StatusClasses-1)].Add(1); status == 0 {
		return
	}
	bucket := 0
	for bucket < len(ResponseTimeBounds) && took > ResponseTimeBounds[bucket] {
		bucket++
	}
	s.byTime[bucket].Add(1)
	s.micros.Add(uint64(took.Microseconds()))
}

// Counts returns the sums of all shards.
func (r *Responses) Counts() (c ResponseCounts) {
	all := r.shards.Load()
	for i := 0; all != nil && i < len(*all); i++ {
		s := &(*all)[i]
		for class := range s.byClass {
			c.ByClass[class] += s.byClass[class].Load()
		}
		for bucket := range s.byTime {
			c.ByTime[bucket] += s.byTime[bucket].Load()
		}
		c.Micros += s.micros.Load()
	}
	return c
}
