// Package reclaim returns memory to the system after a burst of work. Go collects garbage only as a
// program allocates, or every two minutes, and then keeps as much again as is in use.
package reclaim

import (
	"context"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"pen/internal/base/ticks"
)

const (
	period  = 2 * time.Second
	startup = 4 * time.Second // lengthens the first period, in which a node joins and its first clients come

	connSize = 8 << 10   // about what a closed TLS connection leaves behind
	calm     = 512 << 10 // less garbage in a period is no burst

	// A collection costs in proportion to the live heap, so the garbage must be a share of that.
	minGarbage = 2 << 20
	liveShare  = 8

	// Any client can make bursts, so only a few in a row are followed at once, and then one a minute.
	inARow = 5
	pause  = int(time.Minute / period)
)

// Run returns the free memory after bursts, at a limited rate, until ctx ends. conns counts the open
// connections, whose end makes garbage without any allocation.
func Run(ctx context.Context, conns func() int) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	read := func() usage {
		metrics.Read(samples)
		return usage{allocated: samples[0].Value.Uint64(), live: samples[1].Value.Uint64(), conns: conns()}
	}
	var b burst // the start of the process is the first
	for wait := startup + ticks.Until(period); ; wait = ticks.Until(period) {
		select {
		case <-ctx.Done():
			return
		case <-time.After(wait):
		}
		if b.endsWith(read()) {
			runtime.GC() // what is in a sync.Pool survives one collection
			debug.FreeOSMemory()
		}
	}
}

// usage is the state of the process at the end of a period.
type usage struct {
	allocated, live uint64 // bytes since the start, and at the last collection
	conns           int
}

// burst adds up the garbage of busy periods.
type burst struct {
	last    usage
	garbage uint64
	owed    int // periods of pause for earlier collections
}

// endsWith reports whether a period was calm, and follows enough garbage for a collection.
func (b *burst) endsWith(now usage) bool {
	garbage := now.allocated - b.last.allocated + connSize*uint64(max(b.last.conns-now.conns, 0))
	b.last, b.owed = now, max(b.owed-1, 0)
	if garbage >= calm {
		b.garbage += garbage
		return false
	}
	if b.garbage < max(minGarbage, now.live/liveShare) || b.owed > (inARow-1)*pause {
		return false
	}
	b.garbage, b.owed = 0, b.owed+pause
	return true
}
