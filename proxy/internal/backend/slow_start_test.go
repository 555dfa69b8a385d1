package backend

import (
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// pass lets time go by.
func (w *world) pass(d time.Duration) {
	time.Sleep(d)
	w.now = state.At(time.Now())
}

// shares are how much of its share each server gets, in percent.
func (w *world) shares() string {
	var all []int
	for _, st := range w.ServerStats() {
		all = append(all, st.Share)
	}
	return fmt.Sprint(all)
}

// newClients reports how many of 1,000 new clients server i gets.
func (w *world) newClients(i int) (n int) {
	cfg := w.config.Load()
	for k := range 1000 {
		client := netip.AddrFrom4([4]byte{10, 9, byte(k >> 8), byte(k)})
		if w.pickServer(cfg, cfg.pickParamsFor(client, 0), w.now, true) == i {
			n++
		}
	}
	return n
}

func slowWorld(t *testing.T, n int) *world {
	w := newWorld(t, n)
	w.apply(state.SetLevel{Level: 3}, state.Set{Option: state.OptSlowStart, Value: state.Int(100)})
	return w
}

func (w *world) wants(i int, s state.ServerState) {
	w.apply(state.SetServer{Index: i, Fields: state.FieldState, Server: state.Server{State: s}})
}

// Whatever has kept new clients away from a server: when that is over, they come in steps.
func TestAServerThatIsBackStartsSlowly(t *testing.T) {
	for name, c := range map[string]struct{ away, back func(*world) }{
		"a failed connect": {
			func(w *world) { w.Failed(w.config.Load().slots[1].server, errRefused, w.now) },
			func(w *world) {
				v := w.config.Load().slots[1].server
				v.clearableMark.Store(v.failedAt.Load())
				w.ServerUp(v, w.now)
			},
		},
		"a failure whose time is over": {
			func(w *world) { w.Failed(w.config.Load().slots[1].server, errRefused, w.now) },
			func(w *world) { w.pass(20 * time.Second) },
		},
		"drain": {func(w *world) { w.wants(1, state.Drain) }, func(w *world) { w.wants(1, state.Ready) }},
		"leave": {func(w *world) { w.wants(1, state.Leave) }, func(w *world) { w.wants(1, state.Ready) }},
		"maint": {func(w *world) { w.wants(1, state.Maint) }, func(w *world) { w.wants(1, state.Ready) }},
		"a time that an operator has set": {
			func(w *world) {
				w.apply(state.SetServer{Index: 1, Fields: state.FieldOutUntil, Server: state.Server{OutUntil: w.now + 30_000}})
			},
			func(w *world) { w.pass(20 * time.Second) },
		},
		"another address": {
			func(*world) {},
			func(w *world) {
				ip := netip.MustParseAddr("10.0.1.99")
				w.apply(state.SetServer{Index: 1, Fields: state.FieldAddress, Server: state.Server{Address: state.Address{Host: ip.String(), IP: ip}}})
			},
		},
		"a verdict of another node": {
			func(w *world) {
				w.set(state.OptHealth, state.Text("tcp"))
				w.apply(state.UpdateHealth{Index: 1, Was: w.machine.View().Service("").Servers[1].Address, Port: 80, To: state.Down{Since: w.now, Reason: "x"}})
			},
			func(w *world) {
				s := w.machine.View().Service("").Servers[1]
				w.apply(state.UpdateHealth{Index: 1, Was: s.Address, Port: 80, From: s.Down.Since})
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := slowWorld(t, 4)
				w.pass(200 * time.Second)
				if got := w.shares(); got != "[100 100 100 100]" {
					t.Fatalf("before: %s", got)
				}
				w.visits("10.0.0.1", "B")
				c.away(w)
				w.pass(10 * time.Second)
				if n := w.newClients(1); n != 0 && name != "another address" {
					t.Errorf("away: %d of 1000 clients get it", n)
				}
				c.back(w)
				w.newClients(1)
				if got := w.shares(); got != "[100 10 100 100]" {
					t.Errorf("back: %s", got)
				}
				if n := w.newClients(1); n < 10 || n > 50 {
					t.Errorf("back: %d of 1000 clients get it", n)
				}
				w.visits("10.0.0.1", "B") // it had this one
				w.pass(50 * time.Second)
				if n := w.newClients(1); n < 110 || n > 200 {
					t.Errorf("half the time later: %d of 1000 clients get it", n)
				}
				w.pass(50 * time.Second)
				if n, got := w.newClients(1), w.shares(); n != 250 || got != "[100 100 100 100]" {
					t.Errorf("in the end: %d of 1000 clients get it, %s", n, got)
				}
			})
		})
	}
}

// When everything was away there is nobody else to take the load.
func TestServersThatAreBackTogetherDoNotStartSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := slowWorld(t, 3)
		w.pass(200 * time.Second)
		for i := range 3 {
			w.Failed(w.config.Load().slots[i].server, errRefused, w.now)
		}
		w.pass(30*time.Second + 10*time.Millisecond)
		w.newClients(0)
		if n := w.newClients(1); n < 333 || n > 334 {
			t.Errorf("all are back: %d of 1000 clients", n)
		}
	})
}

// A node that gets the clients while a server starts goes on where the other was. What that one
// had marked by mistake is not away for it.
func TestANewHolderGoesOnWithTheSlowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, serving := slowWorld(t, 4), false
		w.transitionHook = &transitionHook{serving: func() bool { return serving }}
		w.pass(200 * time.Second)
		srv := w.machine.View().Service("").Servers[1]
		mark := func(i int) state.MarkFailed {
			s := w.machine.View().Service("").Servers[i]
			return state.MarkFailed{Index: i, Was: s.Address, Port: 80, FailedAt: w.now}
		}
		failed := mark(1)
		w.apply(failed)
		w.pass(5 * time.Second)
		w.apply(state.ClearFailed{Index: 1, Was: srv.Address, Port: 80, FailedAt: failed.FailedAt})
		w.pass(30 * time.Second)
		w.apply(mark(2))
		w.pass(time.Second)
		w.UnconfirmMarks()
		serving = true
		v := w.config.Load().slots[2].server
		w.newClients(0)
		v.clearableMark.Store(v.failedAt.Load())
		v.confirmedFailure.Store(v.failedAt.Load())
		w.ServerUp(v, w.now)
		if got := w.shares(); got != "[100 40 100 100]" {
			t.Errorf("got %s, want that only the second is starting, at its fourth step", got)
		}
	})
}
