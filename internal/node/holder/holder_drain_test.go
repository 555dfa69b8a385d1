package holder

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
)

// notedDrain writes down how a holder uses it. It has one grant, and lasts a second.
type notedDrain struct{ *world }

func (d notedDrain) note(format string, args ...any) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.did(format, args...)
}

func (d notedDrain) Begin(context.Context) bool  { d.note("drain"); return true }
func (d notedDrain) Finish(resumed bool)         { d.note("finish, resumed %t", resumed) }
func (d notedDrain) CallOff()                    { d.note("call off") }
func (notedDrain) CanRejoin() (ever, now bool)   { return false, false }
func (d notedDrain) Rejoin(context.Context) bool { d.note("rejoin"); return true }
func (notedDrain) Wait(context.Context)          {}

func (notedDrain) Serve(ctx context.Context, allow func(time.Time)) {
	allow(time.Now().Add(time.Second))
	select {
	case <-ctx.Done():
	case <-time.After(time.Second):
	}
}

func TestHolderWithADrain(t *testing.T) {
	transfer := func(w *world) {
		w.set(cluster.Lease{Term: 3, Transferring: true})
		w.lead(4)
		time.Sleep(beat)
	}
	for name, c := range map[string]struct {
		event func(*world)
		want  []string
	}{
		"transfer": {transfer, []string{
			"drain", "standby 3", "want hold true answer false",
			"leaving 3", "standby, clear false", "want hold false answer false", "finish, resumed false",
		}},
		"move back": {
			func(w *world) { transfer(w); w.set(stands(5)) },
			[]string{"want hold true answer false", "finish, resumed true", "serve", "holder 5"},
		},
		// A holder that is frozen in a transfer wakes up without a lease, but prepared for the move.
		"lease lost": {
			func(w *world) { w.set(cluster.Lease{}); w.lead(4) },
			[]string{"call off", "standby 3", "standby, clear true"},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			h := w.holder()
			h.Drain = notedDrain{w}
			got := play(t, w, h, func() {
				w.set(stands(3))
				time.Sleep(beat)
				c.event(w)
				time.Sleep(2 * time.Second)
			})
			if want := strings.Join(c.want, "\n"); !strings.Contains(got, want) {
				t.Errorf("%s: got:\n%s\n\nwant in it:\n%s", name, got, want)
			}
		})
	}
}

// unansweredDrain waits for a successor that has failed.
type unansweredDrain struct{ notedDrain }

func (unansweredDrain) Begin(ctx context.Context) bool {
	wait.Sleep(ctx, 10*beat)
	return false
}

func TestSuccessorThatFailsBeforeTheDrainBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Drain = unansweredDrain{notedDrain{w}}
		play(t, w, h, func() {
			w.set(stands(3))
			time.Sleep(beat)
			w.set(cluster.Lease{Term: 3, Transferring: true})
			w.lead(4)
			time.Sleep(3 * beat / 2)
			if !h.overdue.Load() {
				t.Error("the node does not offer itself")
			}
			w.set(stands(5))
			time.Sleep(beat / 4)
			if got := w.lines(); !strings.Contains(got, "holder 5") || strings.Contains(got, "standby, clear") {
				t.Errorf("got:\n%s\n\nwant term 5 with the connections", got)
			}
		})
	})
}

// awaitedDrain also notes when it is waited for.
type awaitedDrain struct{ notedDrain }

func (d awaitedDrain) Wait(context.Context) { d.note("wait") }

func TestStopDuringATransferWaitsForItsDrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		_, o, end := runOwner(t, w, kernel{w}, func(c *Config) { c.Drain = awaitedDrain{notedDrain{w}} })
		defer end()
		w.set(stands(3))
		settle()
		w.set(cluster.Lease{Term: 3, Transferring: true})
		time.AfterFunc(beat/4, func() { w.lead(4) })
		o.Resign(t.Context())
		if _, after, _ := strings.Cut(w.lines(), "drain"); !strings.Contains(after, "wait") {
			t.Errorf("got:\n%s\nwant a drain, and then the wait for it", w.lines())
		}
	})
}

// slowDrain needs a moment to stop serving.
type slowDrain struct{ notedDrain }

func (d slowDrain) Serve(ctx context.Context, _ func(time.Time)) {
	wait.Sleep(ctx, time.Hour)
	time.Sleep(ms)
	d.note("served")
}

// A drain that went on could overwrite the new term's lease in the kernel.
func TestAMoveBackEndsTheDrainFirstAndAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld()
		h := w.holder()
		h.Drain = slowDrain{notedDrain{w}}
		play(t, w, h, func() {
			w.holdTerm3()
			w.set(cluster.Lease{Term: 3, Transferring: true})
			w.lead(4)
			time.Sleep(beat)
			w.takeLines()
			w.set(stands(5))
			time.Sleep(beat / 10)
			expect(t, w.lines(), "served", "finish, resumed true", held)
		})
	})
}

// The clients of a service whose servers this node does not reach must reconnect, to the successor.
func TestUnreachedServicesAreResetOnlyAfterTheMove(t *testing.T) {
	for _, c := range []struct {
		name      string
		outcome   func(*world)
		wantReset bool
	}{
		{"the successor holds", func(w *world) { w.lead(4) }, true},
		{"the lease is back", func(w *world) { w.set(stands(5)) }, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld()
			_, o, end := runOwner(t, w, kernel{w}, func(c *Config) { c.Drain = notedDrain{w} })
			defer end()
			w.holdTerm3()
			w.set(cluster.Lease{Term: 3, Transferring: true})
			time.AfterFunc(beat/2, func() { c.outcome(w) })
			start := time.Now()
			o.monitor.ResetServices(t.Context(), []string{"web"})
			if got := time.Since(start); got < beat/2 || got > beat {
				t.Errorf("%s: it took %v, want a little more than %v", c.name, got, beat/2)
			}
			if got := strings.Contains(w.lines(), "reset web"); got != c.wantReset {
				t.Errorf("%s: reset: got %t, want %t", c.name, got, c.wantReset)
			}
		})
	}
}
