package backend

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// checked is a world in which servers that have failed are tried, by the rule by which
// its clients' connects fail.
type checked struct {
	*world
	// newView has the retrier woken when time next goes, as each new view does. Woken at once, it
	// would clear marks while the test looks at them.
	newView bool

	mu    sync.Mutex // guards the rest
	tries map[int]int
	under int
	most  int // under way at once
	hang  bool
}

func (w *checked) try(ctx context.Context, _ *Service, v *Server) error {
	w.mu.Lock()
	w.tries[v.index]++
	w.under++
	w.most = max(w.most, w.under)
	down, hang := w.down[v.index], w.hang
	w.mu.Unlock()
	if down && hang {
		<-ctx.Done()
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.under--
	if down && hang {
		return ctx.Err()
	}
	if down {
		return errRefused
	}
	return nil
}

// fails makes servers refuse or answer from now on.
func (w *checked) fails(down bool, servers ...int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, i := range servers {
		w.down[i] = down
	}
}

// tried returns how often each server was tried since the last time.
func (w *checked) tried() map[int]int {
	w.mu.Lock()
	defer w.mu.Unlock()
	tries := w.tries
	w.tries = map[int]int{}
	return tries
}

// mark is what the state has of server i.
func (w *checked) mark(i int) state.Time { return w.machine.View().Service("").Servers[i].FailedAt }

// goes lets time pass.
func (w *checked) goes(d time.Duration) {
	if w.newView {
		w.newView = false
		w.retrier.wakeUp()
	}
	time.Sleep(d)
	synctest.Wait()
	w.now = present()
}

func checking(t *testing.T, n int, test func(w *checked)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := &checked{world: newWorld(t, 0), tries: map[int]int{}}
		w.retrier = newRetrier(nil, func() []*Service { return []*Service{w.Service} }, w.try)
		for i := range n {
			w.server(i, func(*state.Server) {}, 0)
		}
		w.apply(state.SetLevel{Level: 3}, state.Set{Option: state.OptRoundRobin, Value: state.Bool(true)})
		ctx, cancel := context.WithCancel(t.Context())
		var all sync.WaitGroup
		all.Go(func() { w.retrier.run(ctx) })
		all.Go(func() { w.Run(ctx) })
		synctest.Wait() // for the retrier's first scan
		test(w)
		cancel()
		all.Wait()
	})
}

// TestHealthNoneAsksNobody: clients find out after the blacklist time.
func TestHealthNoneAsksNobody(t *testing.T) {
	checking(t, 2, func(w *checked) {
		w.set(state.OptHealth, state.Text("none"))
		w.fails(true, 1)
		w.visits("10.0.0.1", "B A")
		w.fails(false, 1)
		w.goes(29 * time.Second)
		w.visits("10.0.0.2", "A")
		w.goes(2 * time.Second)
		w.visits("10.0.0.3", "B")
		if got := w.tried(); len(got) != 0 {
			t.Errorf("tried %v", got)
		}
	})
}

func TestADeadServerIsTriedByPenAloneAndServesWhenItIsBack(t *testing.T) {
	checking(t, 3, func(w *checked) {
		w.hang = true
		w.fails(true, 1)
		w.visits("10.0.0.1", "B C")
		for range 200 { // two minutes: no client meets it again
			w.goes(600 * time.Millisecond)
			if got, v := w.connect("10.0.0.2"); v == nil || got == "B" || strings.Contains(got, " ") {
				t.Fatalf("a client tried %q", got)
			} else {
				w.Release(v)
			}
		}
		if got := w.tried()[1]; got < 110 || got > 160 {
			t.Errorf("tried %d times in 120 s, want about once a second", got)
		}
		w.fails(false, 1)
		w.goes(time.Second + retryTimeout)
		if v := w.ServerStats()[1]; v.FailedAt != 0 || v.Skipped {
			t.Errorf("back for a moment: %+v", v)
		}
		w.goes(time.Minute)
		if got := w.tried(); got[1] > 2 || got[0]+got[2] > 0 {
			t.Errorf("tried %v while all are well", got)
		}
	})
}

func TestWhenAllHaveFailedTheOldestFailureIsTried(t *testing.T) {
	checking(t, 3, func(w *checked) {
		w.set(state.OptBlacklist, state.Int(600))
		w.fails(true, 0, 1, 2)
		cfg := w.config.Load()
		// No time may pass before the visits: a probe that falls due would renew its server's failure.
		for age, i := range []int{1, 0, 2} {
			w.blacklist(cfg.slots[i].server, errRefused, present()-state.Time(age+1))
		}
		synctest.Wait()
		w.visits("10.0.0.1", "C A -")
		w.fails(false, 0, 1, 2)
		w.visits("10.0.0.2", "B")
		w.goes(1100 * time.Millisecond)
		for i, v := range w.ServerStats() {
			if v.FailedAt != 0 {
				t.Errorf("server %d still has its mark, though all had failed: %+v", i, v)
			}
		}
	})
}

// TestAnotherTimeThanTheDefaultIsKept: unless all have failed.
func TestAnotherTimeThanTheDefaultIsKept(t *testing.T) {
	checking(t, 2, func(w *checked) {
		w.set(state.OptBlacklist, state.Int(60))
		w.fails(true, 1)
		w.visits("10.0.0.1", "B A")
		w.fails(false, 1)
		w.goes(59 * time.Second)
		if got := w.tried(); len(got) > 0 || !w.ServerStats()[1].Skipped {
			t.Errorf("tried %v before its time was over", got)
		}
		w.goes(1100 * time.Millisecond)
		if got := w.tried()[1]; got != 1 || w.ServerStats()[1].Skipped {
			t.Errorf("tried %d times when its time was over, want once, and back", got)
		}
	})
}

func TestWhoWasTakenOutIsNeitherTriedNorALastResort(t *testing.T) {
	checking(t, 2, func(w *checked) {
		w.server(0, func(srv *state.Server) { srv.OutUntil = present() + 3_600_000 }, state.FieldOutUntil)
		w.set(state.OptBlacklist, state.Int(1)) // is about failures
		w.set(state.OptBlacklist, state.Int(30))
		w.fails(true, 1)
		w.visits("10.0.0.1", "B -")
		w.goes(50 * time.Minute)
		if got := w.tried()[0]; got != 0 {
			t.Errorf("tried %d times", got)
		}
		w.visits("10.0.0.2", "B -")
		w.goes(11 * time.Minute)
		w.visits("10.0.0.3", "A")
	})
}

// TestManyDeadServersAreNoStorm: nor is one of those that come back forgotten.
func TestManyDeadServersAreNoStorm(t *testing.T) {
	const n = 600
	checking(t, n+1, func(w *checked) {
		w.hang = true
		for i := range n {
			w.fails(true, i)
			w.blacklist(w.config.Load().slots[i].server, errRefused, present())
		}
		w.goes(8 * time.Second)
		total := 0
		for _, tries := range w.tried() {
			total += tries
		}
		if w.most > maxRetries || total > 8*maxRetriesPerSecond+n {
			t.Errorf("%d tries in 8 s, %d at once, want at most %d a second and %d", total, w.most, maxRetriesPerSecond, maxRetries)
		}
		for i := range n {
			w.fails(false, i)
		}
		w.goes(10 * time.Second)
		for i, v := range w.ServerStats() {
			if v.FailedAt != 0 {
				t.Fatalf("server %d is still marked", i)
			}
		}
	})
}

// TestMarksOfAnotherNodeAreTriedToo: one that had lost all servers tells nothing about
// them, and its successor serves at once.
func TestMarksOfAnotherNodeAreTriedToo(t *testing.T) {
	checking(t, 3, func(w *checked) {
		for i := range 3 {
			srv := w.machine.View().Service("").Servers[i]
			w.apply(state.MarkFailed{Index: i, Was: srv.Address, Port: srv.Port, FailedAt: present()})
		}
		w.retrier.wakeUp() // as each new view does
		w.now = present()
		if got, v := w.connect("10.0.0.1"); v == nil || strings.Contains(got, " ") {
			t.Errorf("the first client got %q, want a server at once", got)
		}
		w.goes(2 * retryInterval) // the first try comes at any time within one
		for i, v := range w.ServerStats() {
			if v.FailedAt != 0 {
				t.Errorf("server %d: %+v", i, v)
			}
		}
	})
}

// marksOfAnother gives servers marks as another node sets them.
func (w *checked) marksOfAnother(servers ...int) {
	w.now = present()
	for _, i := range servers {
		srv := w.machine.View().Service("").Servers[i]
		w.apply(state.MarkFailed{Index: i, Was: srv.Address, Port: srv.Port, FailedAt: present()})
	}
	w.newView = true
}

// TestAClientKeepsItsServerWhenOnlyAnotherNodeKnowsAFailure: that one may have died before it
// could say that the server is back.
func TestAClientKeepsItsServerWhenOnlyAnotherNodeKnowsAFailure(t *testing.T) {
	checking(t, 3, func(w *checked) {
		w.set(state.OptRoundRobin, state.Bool(false))
		w.visits("10.0.0.1", "B")
		w.visits("10.0.0.2", "C")
		w.marksOfAnother(1, 2)
		w.visits("10.0.0.9", "A") // who has none gets one that is known to be well
		w.visits("10.0.0.1", "B")
		w.goes(retryTick)
		if got := w.tried(); got[2] != 1 || w.mark(1) != 0 || w.mark(2) != 0 {
			t.Errorf("tried %v, marks %d and %d, want a try at once and none", got, w.mark(1), w.mark(2))
		}
		w.visits("10.0.0.2", "C")
	})
}

// TestAnotherNodesFailureIsConfirmedOnce: a server that is away keeps a client waiting for no
// longer than a try takes, and nobody after that.
func TestAnotherNodesFailureIsConfirmedOnce(t *testing.T) {
	checking(t, 3, func(w *checked) {
		w.set(state.OptRoundRobin, state.Bool(false))
		for i, want := range []string{"B", "C", "A", "B"} {
			w.visits(fmt.Sprint("10.0.0.", i), want)
		}
		w.hang = true
		w.fails(true, 1)
		w.marksOfAnother(1)
		client := netip.MustParseAddr("10.0.0.0")
		sel := w.Select(client, 4711, w.now)
		tg, ok := w.NextNow(&sel, client, w.now)
		if !ok || tg.index != 1 || sel.ConnectTimeout(&w.config.Load().Settings) != retryTimeout {
			t.Fatalf("got %+v with patience %v, want B for %v", tg, sel.ConnectTimeout(&w.config.Load().Settings), retryTimeout)
		}
		w.goes(retryTimeout + retryTick)
		w.Failed(tg, errRefused, w.now)
		if tg, ok = w.NextNow(&sel, client, w.now); !ok || tg.index != 2 || sel.ConnectTimeout(&w.config.Load().Settings) <= retryTimeout {
			t.Errorf("got %+v with patience %v, want C for as long as a connect may take", tg, sel.ConnectTimeout(&w.config.Load().Settings))
		}
		w.visits("10.0.0.3", "A") // without trying B
		w.goes(2 * retryInterval)
		w.tried()
		w.UnconfirmMarks() // the clients went away and came back
		w.retrier.wakeUp()
		w.goes(retryTick)
		if got := w.tried()[1]; got != 1 {
			t.Errorf("tried %d times when the clients came, want once", got)
		}
	})
}

// TestWhereNothingIsTriedAnothersMarkCounts: also what an operator has said.
func TestWhereNothingIsTriedAnothersMarkCounts(t *testing.T) {
	for name, change := range map[string]func(w *checked){
		"another time": func(w *checked) { w.set(state.OptBlacklist, state.Int(60)) },
		"transparent":  func(w *checked) { w.set(state.OptTransparent, state.Bool(true)) },
		"taken out": func(w *checked) {
			w.server(1, func(srv *state.Server) { srv.OutUntil = present() + 60_000 }, state.FieldOutUntil)
		},
	} {
		t.Run(name, func(t *testing.T) {
			checking(t, 2, func(w *checked) {
				w.set(state.OptRoundRobin, state.Bool(false))
				w.visits("10.0.0.1", "B")
				change(w)
				w.marksOfAnother(1)
				w.visits("10.0.0.1", "A")
			})
		})
	}
}

func TestWithoutABlacklistTheLogIsQuiet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		w := newWorld(t, 3)
		w.log = slog.New(slog.NewTextHandler(&log, nil))
		w.set(state.OptBlacklist, state.Int(0))
		w.down[0], w.down[1], w.down[2] = true, true, true
		for i := range 2000 {
			w.now = present()
			w.connect(fmt.Sprint("10.0.0.", i%200))
			time.Sleep(50 * time.Millisecond)
		}
		text := log.String()
		if strings.Contains(text, "blacklisting") {
			t.Errorf("nothing is blacklisted:\n%s", text)
		}
		if n := strings.Count(text, "\n"); n != 6 || !strings.Contains(text, "failures=") {
			t.Errorf("%d lines in 100 s, want two for each server, with a count:\n%s", n, text)
		}
	})
}
