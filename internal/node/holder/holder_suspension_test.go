package holder

import (
	"context"
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
)

func TestEndsOfASuspension(t *testing.T) {
	const reset = "\nstandby, clear true"
	for name, c := range map[string]struct {
		event                func(*world)
		trackFails, unfenced bool
		want                 string
	}{
		"another node only leads":       {},
		"the lease returns":             {event: func(w *world) { w.set(stands(5)) }, want: "\nserve\nholder 5\nwant hold true answer true"},
		"another node holds":            {event: func(w *world) { w.lead(4) }, want: reset},
		"the time is up":                {event: func(*world) { time.Sleep(time.Second) }, want: reset},
		"a track fails":                 {trackFails: true},
		"a track fails without a fence": {trackFails: true, unfenced: true, want: reset},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			h, failing := w.holder(), atomic.Bool{}
			h.NewLeader, h.Unfenced = func(uint64) bool { return true }, c.unfenced
			h.Mandatory = func() error {
				if failing.Load() {
					return errors.New("down")
				}
				return nil
			}
			all := play(t, w, h, func() {
				w.set(stands(3))
				time.Sleep(beat)
				w.set(cluster.Lease{})
				time.Sleep(cluster.MaxSuspension - time.Second)
				if failing.Store(c.trackFails); c.event != nil {
					c.event(w)
				}
				time.Sleep(beat)
				if _, got, ok := strings.Cut(w.lines(), "standby 3\nsuspend, clear true"); !ok || got != c.want {
					t.Errorf("%s: got:\n%s\n\nwant a suspension, and then:%s", name, w.lines(), c.want)
				}
			})
			if !strings.Contains(all, "standby, clear") {
				t.Errorf("%s: the connections outlast Run:\n%s", name, all)
			}
		})
	}
}

func TestNodeThatKeepsBeingDeposedStopsAskingBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, term := newWorld(), uint64(0)
		s, _, end := runOwner(t, w, kernel{w})
		defer end()
		asksAfter := func(holding time.Duration) (asks bool) {
			term++
			w.set(stands(term))
			time.Sleep(holding)
			w.set(cluster.Lease{})
			settle()
			s.locked(func() { asks = s.published.Suspension.Term == term })
			return asks
		}
		for i := range maxComebacks + 1 {
			if got, want := asksAfter(time.Second), i < maxComebacks; got != want {
				t.Errorf("after %d comebacks it asks: %t, want %t", i, got, want)
			}
		}
		if !asksAfter(comebackWindow) {
			t.Error("it does not ask after a quiet minute")
		}
	})
}

// lateDrain can rejoin from a moment on.
type lateDrain struct {
	notedDrain
	from time.Time
}

func (lateDrain) Begin(context.Context) bool    { return false }
func (d lateDrain) CanRejoin() (ever, now bool) { return true, time.Now().After(d.from) }

func TestHolderWithoutALinkDrainsIfThatReturnsInTime(t *testing.T) {
	for away, want := range map[time.Duration]string{
		rejoinTime / 2: "want hold true answer false\nrejoin",
		rejoinTime * 2: "standby, clear true",
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			h := w.holder()
			h.Drain, w.state.Connected = lateDrain{notedDrain{w}, time.Now().Add(away)}, false
			got := play(t, w, h, func() {
				w.set(stands(3))
				time.Sleep(beat)
				w.set(cluster.Lease{Term: 3, Transferring: true})
				w.lead(4)
				time.Sleep(3 * rejoinTime)
			})
			if !strings.Contains(got, "suspend, clear true\n"+want) {
				t.Errorf("away for %v: got:\n%s\n\nwant a suspension, and then:\n%s", away, got, want)
			}
		})
	}
}

// Asking lifts the hold-down of a flapping link, so `preempt` would move the addresses onto that.
func TestNodeThatWaitsToRejoinDoesNotAskBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Drain = lateDrain{notedDrain{w}, time.Now().Add(rejoinTime)}
		play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{})
			w.lead(4)
			time.Sleep(rejoinTime / 2)
			if keeps, asks := !h.Suspension().IsZero(), !h.reclaim().IsZero(); !keeps || asks {
				t.Errorf("keeps its connections: %t, asks for the addresses: %t; want only the first", keeps, asks)
			}
		})
	})
}

func TestNodeThatHoldsBeforeItHasRejoinedKeepsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Drain = lateDrain{notedDrain{w}, time.Now().Add(rejoinTime)}
		got := play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{})
			w.lead(4)
			time.Sleep(rejoinTime / 2)
			w.set(stands(5))
			time.Sleep(beat)
		})
		if want := "standby, clear true\nserve\nholder 5"; !strings.Contains(got, want) {
			t.Errorf("got:\n%s\n\nwant it to contain:\n%s", got, want)
		}
	})
}

func TestBytesAreRelayedOnlyUnderALease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		relays := func() bool {
			time.Sleep(beat)
			w.mu.Lock()
			defer w.mu.Unlock()
			return w.relays.After(time.Now())
		}
		play(t, w, w.holder(), func() {
			for _, l := range []cluster.Lease{stands(3), {}, stands(5)} {
				if w.set(l); relays() != l.Valid {
					t.Errorf("with the lease %+v it relays: %t", l, !l.Valid)
				}
			}
		})
	})
}

func TestATransferWithoutASuccessorResetsOnlyBeforeAnExit(t *testing.T) {
	for _, resigning := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			h := w.holder()
			h.Resigning = func() bool { return resigning }
			play(t, w, h, func() {
				w.set(stands(3))
				time.Sleep(beat)
				w.set(cluster.Lease{Term: 3, Transferring: true})
				time.Sleep(2 * kernel{}.Delays().Transfer)
				if reset := strings.Contains(w.lines(), "standby, clear false"); reset != resigning || h.Suspension().IsZero() != resigning {
					t.Errorf("resigning %t:\n%s", resigning, w.lines())
				}
			})
		})
	}
}

// `notify` tells scripts to stop what only the holder may run.
func TestATermEndsAsSoonAsAnotherNodeLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			w.holdTerm3()
			w.set(cluster.Lease{})
			w.lead(4)
			time.Sleep(beat / 10)
			expect(t, w.lines(), "want hold false answer false", "standby 3", "standby, clear true")
		})
	})
}

func TestAnEarlierSuspensionDoesNotAffectTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		play(t, w, w.holder(), func() {
			w.holdTerm3()
			w.set(cluster.Lease{})
			time.Sleep(2 * beat)
			w.lead(4)
			time.Sleep(beat)
			w.set(stands(5))
			time.Sleep(beat)
			w.takeLines()
			w.set(cluster.Lease{})
			time.Sleep(2 * beat)
			expect(t, w.lines(), "want hold false answer false", "standby 5", "suspend, clear true")
		})
	})
}

// readyDrain can rejoin at once, with the result of rejoin.
type readyDrain struct {
	notedDrain
	rejoin func(*world) bool
}

func (readyDrain) CanRejoin() (ever, now bool)   { return true, true }
func (d readyDrain) Rejoin(context.Context) bool { return d.rejoin(d.world) }

func TestOutcomesOfALateDrain(t *testing.T) {
	const (
		lost     = "want hold false answer false\ncall off\nstandby 3"
		accepted = "want hold true answer false"
		removed  = "want hold false answer false"
	)
	succeeds := func(*world) bool { return true }
	for _, c := range []struct {
		name   string
		frozen time.Duration
		rejoin func(*world) bool
		want   []string
	}{
		{"it begins", 0, succeeds, []string{lost, accepted}},
		{"it fails", 0, func(*world) bool { return false }, []string{lost, accepted, removed, "standby, clear true"}},
		{"the lease comes back instead", 0, func(w *world) bool {
			w.set(stands(5))
			return false
		}, []string{lost, accepted, removed, "standby, clear true", held}},
		// The other nodes no longer warn of these connections.
		{"the process was frozen for long", 2 * time.Hour, succeeds, []string{lost, "standby, clear true"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld()
				h := w.holder()
				h.Drain = readyDrain{notedDrain{w}, c.rejoin}
				h.OnLease = sync.OnceFunc(func() { time.Sleep(c.frozen) })
				play(t, w, h, func() {
					w.holdTerm3()
					w.set(cluster.Lease{})
					w.lead(4)
					time.Sleep(c.frozen + 2*beat)
					expect(t, w.lines(), c.want...)
				})
			})
		})
	}
}

// A late drain compares the state of then with that of now, to find the connections that may stay.
func TestASuspendedNodeRemembersTheStateOfItsLastLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		s, o, end := runOwner(t, w, kernel{w})
		defer end()
		wantAt, wantView := time.Now(), s.View()
		w.holdTerm3()
		w.set(cluster.Lease{})
		time.Sleep(beat)
		s.setDrained(true)
		settle()
		if at, view := o.LastLease(); !at.Equal(wantAt) || view != wantView {
			t.Errorf("got %v and the view %p, want %v and %p", at, view, wantAt, wantView)
		}
	})
}

func TestSuspensionsAreCountedByTheirEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		_, o, end := runOwner(t, w, kernel{w})
		defer end()
		for _, pause := range []time.Duration{beat, 2 * beat, cluster.MaxSuspension + beat} {
			w.holdTerm3()
			w.set(cluster.Lease{})
			time.Sleep(pause)
		}
		if got := o.Status(); got.Resumed != 2 || got.Expired != 1 {
			t.Errorf("got %d resumed and %d expired, want 2 and 1", got.Resumed, got.Expired)
		}
	})
}
