package proxy

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// stepOrder records in which order a handshakeQueue starts its steps.
type stepOrder struct {
	handshakeQueue
	started []string
}

func (o *stepOrder) step(name string, begun bool) *queuedStep {
	s := &queuedStep{start: func() { o.started = append(o.started, name) }}
	o.add(s, begun)
	return s
}

func TestBegunHandshakesComputeFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := &stepOrder{handshakeQueue: handshakeQueue{free: 1}}
		running, gone := o.step("running", false), o.step("gone", false)
		o.step("first", false)
		o.step("second", false)
		o.step("begun", true)
		if o.remove(running) || !o.remove(gone) {
			t.Error("only a step that waits can be removed")
		}
		for range 4 {
			o.done()
		}
		if want := []string{"running", "begun", "first", "second"}; !slices.Equal(o.started, want) || o.free != 1 {
			t.Errorf("started %v with %d free, want %v with 1", o.started, o.free, want)
		}
	})
}

func TestStandingQueueServesTheNewestAndStillTheOldest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var o stepOrder
		o.step("patient", false)
		time.Sleep(standingQueue)
		var want []string
		for i := range oldestEvery {
			want = append(want, fmt.Sprint(i))
			o.step(want[i], false)
			o.done()
		}
		if want[oldestEvery-1] = "patient"; !slices.Equal(o.started, want) {
			t.Errorf("started %v, want %v", o.started, want)
		}
	})
}
