package backend

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// persists takes a client through its pauses, while the servers in w.down refuse connects for outage.
// It returns the client's server, and how long that took.
func (w *world) persists(sel Selection, client netip.Addr, outage time.Duration) (string, time.Duration) {
	for began := time.Now(); ; {
		w.now = present()
		v, mustWait := w.Next(&sel, client, w.now)
		if mustWait {
			time.Sleep(sel.Pause(&w.Spec().Settings))
			continue
		}
		if v == nil {
			return sel.Refusal().String(), time.Since(began)
		}
		w.Connecting(&sel, v, client, w.now)
		if !w.down[v.index] || time.Since(began) >= outage {
			w.Connected(v, w.now)
			w.Release(v)
			return serverName(v.index), time.Since(began)
		}
		w.Failed(v, errRefused, w.now)
	}
}

func TestClientsWaitForAServerThatHasJustFailed(t *testing.T) {
	const restart, forGood = 700 * time.Millisecond, time.Hour
	set := func(o state.Option, n int) func(*world) { return func(w *world) { w.set(o, state.Int(n)) } }
	failed := func(ago time.Duration) func(*world) {
		return func(w *world) {
			w.Blame(w.Server(0), errRefused, w.now)
			time.Sleep(ago)
		}
	}
	takenOut := func(w *world) {
		failed(0)(w)
		w.server(0, func(srv *state.Server) { srv.State = state.Maint }, state.FieldState)
	}
	checkedDown := func(w *world) {
		w.set(state.OptHealth, state.Text("redis primary"))
		w.Server(0).down.Store(&state.Down{Since: w.now})
		w.updateAllDownPolicy()
	}
	for _, tt := range []struct {
		name                   string
		servers, down, retries int
		prepare                func(*world)
		outage                 time.Duration
		want                   string
		took                   time.Duration
	}{
		{"the only one restarts", 1, 1, 0, nil, restart, "A", restart},
		{"all restart", 3, 3, 0, nil, restart, "A", restart},
		{"without a blacklist", 1, 1, 0, set(state.OptBlacklist, 0), restart, "A", restart},
		{"a long timeout", 1, 1, 0, set(state.OptTimeout, 300), restart, "A", restart},
		{"all stay away", 2, 2, 0, nil, forGood, "no_server", 3 * time.Second},
		{"from the first failure", 1, 1, 0, failed(2 * time.Second), forGood, "no_server", time.Second},
		{"not from a renewed mark", 1, 1, 0, failed(time.Minute), forGood, "no_server", 0},
		{"no primary", 1, 1, 0, checkedDown, forGood, "all_down", 3 * time.Second},
		{"taken out", 1, 1, 3, takenOut, restart, "no_server", 0},
		{"another is left", 2, 1, 0, nil, restart, "B", 0},
		{"retries", 2, 1, 3, nil, restart, "A", time.Second},
		{"retries after another client", 2, 1, 3, failed(0), restart, "A", time.Second},
		{"retries in vain", 2, 1, 2, nil, forGood, "B", 2 * time.Second},
		{"no retries much later", 2, 1, 3, failed(12 * time.Second), forGood, "B", 0},
		{"no retries against a check", 2, 1, 3, checkedDown, restart, "B", 0},
	} {
		for _, by := range []string{"address", "cookie"} {
			t.Run(tt.name+"/"+by, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w, client := newWorld(t, tt.servers), clientN(1)
					w.set(state.OptRetries, state.Int(tt.retries))
					w.affinity.SetServer(client, 0, 0, w.now)
					for i := range tt.down {
						w.down[i] = true
					}
					if tt.prepare != nil {
						tt.prepare(w)
					}
					sel := w.Select(client, 1, present())
					if by == "cookie" {
						sel = w.SelectByCookie(client, 0, present())
					}
					if got, took := w.persists(sel, client, tt.outage); got != tt.want || took != tt.took {
						t.Errorf("got %s after %v, want %s after %v", got, took, tt.want, tt.took)
					}
					if got := w.affinity.ServerOf(client, w.now); tt.want != "B" && got != 0 {
						t.Errorf("the client was moved to server %d", got)
					}
				})
			})
		}
	}
}

func TestPausedClientsShareTheirConnects(t *testing.T) {
	w := newWorld(t, 1)
	w.Blame(w.Server(0), errRefused, w.now)
	for i := range 20 {
		sel := w.Select(clientN(i), 1, w.now)
		w.pause(&sel, awaitingAny)
		if v, mustWait := w.Next(&sel, clientN(i), w.now); (v != nil) != (i == 0) || mustWait != (i > 0) {
			t.Errorf("client %d: got %v, waits %v", i, v, mustWait)
		}
	}
}

func TestClientsThatReturnTogetherWaitForAPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.limits(0, 1, 1)
		w.Blame(w.Server(0), errRefused, w.now)
		var got []string
		var next func(sel *Selection, client netip.Addr, v *Server)
		next = func(sel *Selection, client netip.Addr, v *Server) {
			mustWait := false
			if v == nil {
				v, mustWait = w.Next(sel, client, present())
			}
			switch {
			case v != nil:
				got = append(got, "served")
				w.Connected(v, present())
			case !mustWait:
				got = append(got, sel.Refusal().String())
			case sel.Pause(&w.Spec().Settings) == 0:
				w.Enqueue(&Waiter{Resume: func(sel Selection, v *Server) bool { go next(&sel, client, v); return true }}, sel, client, 0)
			}
		}
		paused := make([]Selection, 3)
		for i := range paused {
			paused[i] = w.Select(clientN(i), 1, w.now)
			w.waitOrRefuse(w.config.Load(), &paused[i], clientN(i), w.now)
		}
		want := func(when, all string) {
			t.Helper()
			if synctest.Wait(); strings.Join(got, " ") != all {
				t.Errorf("%s: got %v, want %s", when, got, all)
			}
		}

		time.Sleep(time.Second)
		w.ServerUp(w.Server(0), present())
		for i := range paused {
			next(&paused[i], clientN(i), nil)
		}
		want("the server is back", "served")
		next(new(w.Select(clientN(9), 1, present())), clientN(9), nil)
		want("a newcomer", "served no_server")
		w.Release(w.Server(0))
		want("a place is free", "served no_server served")
		time.Sleep(2*time.Second - time.Millisecond)
		w.expireQueue(time.Now())
		want("just before timeout", "served no_server served")
		time.Sleep(time.Millisecond)
		w.expireQueue(time.Now())
		want("timeout after the failure", "served no_server served no_server")
	})
}

func TestTheFirstServerToReturnLeavesTheOthersTheirClients(t *testing.T) {
	w := newWorld(t, 1)
	w.retrier = newRetrier(nil, nil, nil)
	w.visits("10.0.0.1", "A")
	w.special(1)
	w.Blame(w.Server(1), errRefused, w.now-1)
	w.Blame(w.Server(0), errRefused, w.now)
	w.visits("10.0.0.2", "B")
	w.visits("10.0.0.1", "A")
}

func TestAnUnacknowledgedRequestSparesAServerThatIsBack(t *testing.T) {
	for ago, want := range map[time.Duration]string{time.Second: "A", 3 * time.Second: "B"} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1)
			w.visits("10.0.0.1", "A")
			w.special(1)
			w.RecordCheckConnect(w.Server(0), true, nil)
			time.Sleep(ago)
			w.now = present()
			w.Unacknowledged(w.Server(0), errRefused, w.now)
			w.visits("10.0.0.1", want)
		})
	}
}
