//go:build !portable

package sock

import (
	"runtime"
	"sync"
	"testing"
	"time"
)

func TestPaceFollowsTheRate(t *testing.T) {
	var p pace
	var now time.Duration
	for _, step := range []struct {
		name     string
		waits    int
		interval time.Duration
		busy     bool
	}{
		{"a quiet site", 50, 10 * time.Millisecond, false},
		{"one connection's events", 12, 50 * time.Microsecond, false},
		{"load", 200, 100 * time.Microsecond, true},
		{"one pause", 1, time.Hour, true},
		{"a second pause", 1, time.Second, false},
	} {
		var busy bool
		for range step.waits {
			now += step.interval
			busy = p.isBusy(now)
		}
		if busy != step.busy {
			t.Errorf("after %s: busy is %v, want %v", step.name, busy, step.busy)
		}
	}
}

// A wait that kept its P for good would hang this test.
func TestWaitsLeaveTheOnlyProcessorToTimersAndCollections(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	woken := Token{Owner: -1}
	var pollers []*Poller
	var loops sync.WaitGroup
	for i := range 8 {
		p, err := NewPoller(woken)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(p.Close)
		p.pace.interval = time.Duration(i%2) * time.Second // half of them are busy
		pollers = append(pollers, p)
		loops.Go(func() {
			DedicateThread()
			events := make([]Event, 1)
			n, err := 0, Errno(0)
			for n == 0 && err == 0 {
				n, err = p.Wait(events, -1)
			}
			if err != 0 || events[0].Token() != woken {
				t.Errorf("Wait reported %v and error %d, want %v", events[0].Token(), err, woken)
			}
		})
	}
	for _, p := range pollers {
		runtime.GC()
		time.AfterFunc(time.Millisecond, p.Wake)
	}
	loops.Wait()
}
