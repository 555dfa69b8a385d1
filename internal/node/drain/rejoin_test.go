package drain

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestRejoinSparesOtherProgramsAndNewerConnections(t *testing.T) {
	for newer, want := range map[uint16][]uint16{3: {1}, 1: nil} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t)
			a, b := w.nodes[0], w.nodes[1]
			a.accept(client(1, 80))
			a.accept(client(2, 5432))
			w.do(func() { w.holder = b })
			b.accept(client(newer, 80))
			if drains, got := a.Drainer.Rejoin(t.Context()), b.forwardsTo(a); drains != (want != nil) || !slices.Equal(got, want) {
				t.Errorf("beside a client from port %d: drains %t, and %v is forwarded; want %v", newer, drains, got, want)
			}
		})
	}
}

func TestNoLateDrainWithoutKnowingWhatWasMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		a.accept(client(1, 80))
		w.do(func() { w.holder, a.missed = b, errNoList })
		if drains, got := a.Drainer.Rejoin(t.Context()), b.forwardsTo(a); drains || got != nil {
			t.Errorf("drains %t, and %v is forwarded; want neither", drains, got)
		}
	})
}

func TestGrantWithoutForwardingRelaysNothing(t *testing.T) {
	draining(t, func(t *testing.T, w *world, a, _, _ *node) {
		cut := time.Now()
		if end := locked(w, func() time.Time { return a.relays }); !end.After(cut) {
			t.Errorf("a draining node has stopped relaying %v ago", cut.Sub(end))
		}
		w.do(func() { a.cutOff = true })
		time.Sleep(time.Minute)
		w.do(func() { a.cutOff = false })
		time.Sleep(time.Second)
		a.wasReset(t)
		if end := locked(w, func() time.Time { return a.relays }); end.Sub(cut) > beat {
			t.Errorf("it has relayed until %v after the cut", end.Sub(cut))
		}
	})
}

func TestLateDrainWaitsForWhatTheHolderHadNotStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		a, b := w.nodes[0], w.nodes[1]
		a.accept(client(1, 80))
		w.do(func() { w.holder, b.unstored = b, 1 })
		began := time.Now()
		time.AfterFunc(time.Second, func() { w.do(func() { a.applied = 1 }) })
		if drains := a.Drainer.Rejoin(t.Context()); !drains || time.Since(began) < time.Second {
			t.Errorf("drains %t after %v, want a drain when the entry has arrived, after 1s", drains, time.Since(began))
		}
	})
}
