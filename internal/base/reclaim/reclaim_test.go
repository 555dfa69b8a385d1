package reclaim

import (
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTheEndOfABurstCounts(t *testing.T) {
	for name, c := range map[string]struct {
		liveMiB uint64
		kib     []uint64 // allocated in each period
		want    []int    // periods
	}{
		"burst":        {10, []uint64{9000, 9000, 10, 10}, []int{2}},
		"small bursts": {10, []uint64{1500, 0, 1500, 0}, []int{3}},
		"steady load":  {10, slices.Repeat([]uint64{9000}, 50), nil},
		"trickle":      {10, slices.Repeat([]uint64{400}, 50), nil},
		"many bursts":  {10, slices.Repeat([]uint64{9000, 0}, 40), []int{1, 3, 5, 7, 9, 31, 61}},
		"large heap":   {1000, []uint64{9000, 0}, nil},
	} {
		var b burst
		var got []int
		now := usage{live: c.liveMiB << 20}
		for i, kib := range c.kib {
			if now.allocated += kib << 10; b.endsWith(now) {
				got = append(got, i)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestCollectsOnlyAfterTheStartup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var looks atomic.Int32
		go Run(t.Context(), func() int { looks.Add(1); return 0 })
		time.Sleep(startup - time.Millisecond)
		early := looks.Load()
		if time.Sleep(period + time.Second); early != 0 || looks.Load() == 0 {
			t.Errorf("%d periods ended during the startup and %d in all, want none and some", early, looks.Load())
		}
	})
}

func TestCollectsWhenClientsHaveGone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var conns atomic.Int32
		conns.Store(1000)
		go Run(t.Context(), func() int { return int(conns.Load()) })
		time.Sleep(time.Minute)
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		conns.Store(0)
		time.Sleep(time.Minute)
		if runtime.ReadMemStats(&after); after.NumForcedGC != before.NumForcedGC+2 {
			t.Errorf("got %d collections, want 2", after.NumForcedGC-before.NumForcedGC)
		}
	})
}
