package holder

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
)

func TestBarredHolderKeepsItsLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		var down atomic.Bool
		h := w.holder()
		h.Eligible = func() bool { return !down.Load() }
		h.Mandatory = func() error {
			if down.Load() {
				return errors.New("down")
			}
			return nil
		}
		step := func(barred bool, l cluster.Lease) {
			down.Store(barred)
			w.set(l)
			time.Sleep(5 * time.Millisecond)
		}
		got := play(t, w, h, func() {
			for range 2 {
				step(false, stands(3))
				step(true, stands(3))
			}
			for range 2 {
				step(true, cluster.Lease{Term: 3, Transferring: true})
			}
		})
		term := []string{"serve", "holder 3", "want hold true answer true", "leaving 3", "standby, clear false", "want hold false answer false", "standby 3"}
		expect(t, got, append(append(term, term...), "released 3, answering false")...)
	})
}
