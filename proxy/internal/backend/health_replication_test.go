package backend

import (
	"context"
	"errors"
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

// reporterWorld is a world whose failureReporter runs, with a record of what it says.
type reporterWorld struct {
	*world
	saying sync.Mutex // guards the rest
	ops    []string
	err    error
}

func withReporter(t *testing.T, test func(w *reporterWorld)) {
	synctest.Test(t, func(t *testing.T) {
		w := &reporterWorld{world: newWorld(t, 3)}
		w.reporter.propose = func(ctx context.Context, c state.Command) (state.Result, error) {
			w.saying.Lock()
			defer w.saying.Unlock()
			if w.err != nil {
				return state.Result{}, w.err
			}
			switch o := c.Ops[0].(type) {
			case state.MarkFailed:
				w.ops = append(w.ops, fmt.Sprint("fail ", o.Index))
			case state.ClearFailed:
				w.ops = append(w.ops, fmt.Sprint("recover ", o.Index))
			}
			return w.proposed(ctx, c)
		}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			w.reporter.run(ctx)
		}()
		test(w)
		cancel()
		<-done
	})
}

// connect is one client's, at the present time of the bubble.
func (w *reporterWorld) connect(client string) string {
	w.now = present()
	got, v := w.world.connect(client)
	if v != nil {
		w.Release(v)
	}
	synctest.Wait()
	return got
}

func (w *reporterWorld) mark(i int) state.Time {
	return w.machine.View().Service("").Servers[i].FailedAt
}

func (w *reporterWorld) said(want ...string) {
	w.t.Helper()
	w.saying.Lock()
	defer w.saying.Unlock()
	if fmt.Sprint(w.ops) != fmt.Sprint(want) {
		w.t.Errorf("said %v, want %v", w.ops, want)
	}
	w.ops = nil
}

// fail makes proposals fail with err from now on; nil ends that.
func (w *reporterWorld) fail(err error) {
	w.saying.Lock()
	defer w.saying.Unlock()
	w.err = err
}

func TestFailureAndSuccessReachTheState(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		w.down[1] = true
		w.connect("10.0.0.1")
		w.said("fail 1")
		if w.mark(1) != present() || w.ServerStats()[1].FailedAt != present() {
			t.Errorf("marks %d and %d, want %d", w.mark(1), w.ServerStats()[1].FailedAt, present())
		}
		w.down[1] = false
		time.Sleep(31 * time.Second)
		for i := range 3 {
			w.connect(fmt.Sprint("10.0.0.", 2+i))
		}
		w.said("recover 1")
		if w.mark(1) != 0 || w.ServerStats()[1].FailedAt != 0 {
			t.Errorf("marks %d and %d, want none", w.mark(1), w.ServerStats()[1].FailedAt)
		}
	})
}

func TestReportsOfAServerComeOnceASecondAndEndWithItsLastState(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		w.set(state.OptBlacklist, state.Int(0)) // so that it is tried all the time
		v := w.config.Load().slots[1].server
		for i := range 1000 {
			w.pending.Add(1)
			v.conns.Add(1)
			if i%2 == 0 {
				w.Failed(v, errRefused, present())
			} else {
				w.Connected(v, present())
			}
			time.Sleep(10 * time.Millisecond)
		}
		w.saying.Lock()
		n := len(w.ops)
		w.saying.Unlock()
		if n < 5 || n > 11 {
			t.Errorf("%d proposals in 10 s, want about one each second", n)
		}
		time.Sleep(2 * time.Second)
		if w.mark(1) != 0 {
			t.Error("the state does not know of the last success")
		}
		w.pending.Add(1)
		w.Failed(v, errRefused, present())
		time.Sleep(2 * time.Second)
		if w.mark(1) == 0 {
			t.Error("the state does not know of the last failure")
		}
	})
}

func TestOtherHandsWin(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		w.down[1] = true
		w.connect("10.0.0.1")
		w.server(1, func(srv *state.Server) { srv.FailedAt = 0 }, state.FieldFailedAt) // server 1 blacklist 0
		if got := w.ServerStats()[1].FailedAt; got != 0 {
			t.Errorf("mark %d after it was lifted by hand", got)
		}
		later := present() + 60_000
		w.server(2, func(srv *state.Server) { srv.FailedAt = later }, state.FieldFailedAt)
		if got := w.ServerStats()[2].FailedAt; got != later {
			t.Errorf("mark %d, want %d as set by hand", got, later)
		}
		w.set(state.OptTimeout, state.Int(7)) // other changes leave marks alone
		if got := w.ServerStats()[2].FailedAt; got != later {
			t.Errorf("mark %d, want %d", got, later)
		}
	})
}

func TestTheEchoOfAnOldReportDoesNotUndoANewerOne(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		v := w.config.Load().slots[1].server
		w.late(true)
		w.pending.Add(1)
		w.Failed(v, errRefused, present())
		synctest.Wait()
		w.set(state.OptBlacklist, state.Int(0))
		w.refreshSettings()
		w.pending.Add(1)
		w.Connected(v, present())
		w.late(false)
		if got := v.failedAt.Load(); got != 0 {
			t.Errorf("mark %d: the late view of the failure undid the success", got)
		}
		time.Sleep(3 * time.Second)
		if w.mark(1) != 0 {
			t.Errorf("state still has mark %d", w.mark(1))
		}
	})
}

// TestAFailureThatIsAppliedLateIsTakenBack: a leader that is cut off may have it in its log until
// the server is back for long.
func TestAFailureThatIsAppliedLateIsTakenBack(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		v := w.config.Load().slots[1].server
		w.late(true)
		w.pending.Add(1)
		v.conns.Add(1)
		w.Failed(v, errRefused, present())
		synctest.Wait()
		v.clearableMark.Store(v.failedAt.Load())
		w.pending.Add(1)
		w.Connected(v, present())
		time.Sleep(3 * time.Second)
		w.said("fail 1")
		w.late(false)
		time.Sleep(time.Second)
		w.said("recover 1")
		if w.mark(1) != 0 || v.failedAt.Load() != 0 {
			t.Errorf("marks %d and %d, want none", w.mark(1), v.failedAt.Load())
		}
	})
}

// refreshSettings makes the service act as with a blacklist time of 0 without
// showing it the marks.
func (w *reporterWorld) refreshSettings() {
	cfg := *w.config.Load()
	sv := *cfg.Service
	sv.Blacklist = 0
	cfg.Service = &sv
	w.config.Store(&cfg)
}

func TestADrainingNodeMovesNoClientAndMarksNoServer(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		client := netip.MustParseAddr("10.0.0.1")
		remembered := func() int { return int(w.Select(client, 0, present()).remembered) }
		w.connect(client.String())
		own := remembered()
		w.SetDraining(true)
		w.down[own] = true
		if tried := w.connect(client.String()); !strings.Contains(tried, " ") {
			t.Fatalf("the client has tried %q, want its own server and another", tried)
		}
		time.Sleep(2 * time.Second)
		if got := remembered(); got != own || w.mark(own) != 0 {
			t.Errorf("the client has server %d, want %d, whose replicated mark is %d", got, own, w.mark(own))
		}
		v := w.Server(own)
		v.silent.Store(&state.Down{Since: present()})
		w.SetDraining(false)
		if c, differs := w.reporter.command(v); differs {
			t.Errorf("after the drain, the next view would have %+v proposed", c.Ops)
		}
		if v.silent.Load() != nil {
			t.Error("after the drain, the server is still silent")
		}
	})
}

// The state's time never runs backwards; ours may.
func TestAClockThatWasSetBackDoesNotLengthenAMark(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		w.machine.Apply(state.Command{Time: present() + 3_600_000}) // by a clock that is an hour ahead
		w.down[1] = true
		w.connect("10.0.0.1")
		w.said("fail 1")
		if w.mark(1) != present() || w.ServerStats()[1].FailedAt != present() {
			t.Errorf("marks %d and %d, want %d", w.mark(1), w.ServerStats()[1].FailedAt, present())
		}
		w.down[1] = false
		time.Sleep(31 * time.Second)
		for i := range 3 {
			w.connect(fmt.Sprint("10.0.0.", 2+i))
		}
		w.said("recover 1")
	})
}

func TestAMarkSetBeforeTheClockWasSetBackSaysNothing(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		v := w.config.Load().slots[1].server
		w.pending.Add(1)
		v.conns.Add(1)
		w.Failed(v, errRefused, present()+3_600_000) // by our clock, an hour ahead then
		synctest.Wait()
		w.said("fail 1")
		if v.isBlacklisted(present(), 30) {
			t.Error("shunned for an hour")
		}
		time.Sleep(2 * time.Second)
		w.down[1] = true
		w.connect("10.0.0.1") // it is tried, and has not recovered
		if w.mark(1) != present() || !v.isBlacklisted(present(), 30) {
			t.Errorf("mark %d, want %d as of now", w.mark(1), present())
		}
		time.Sleep(31 * time.Second)
		if v.isBlacklisted(present(), 30) {
			t.Error("shunned for longer than the time from then on")
		}
		later := present() + 60_000
		w.server(1, func(srv *state.Server) { srv.FailedAt = later }, state.FieldFailedAt)
		time.Sleep(89 * time.Second)
		if !v.isBlacklisted(present(), 30) {
			t.Error("a mark in the future that was set by hand does not count")
		}
	})
}

func TestFailedReportsAreRetried(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		w.fail(errors.New("no leader"))
		w.down[1] = true
		w.connect("10.0.0.1")
		time.Sleep(5 * time.Second)
		w.said()
		if n := w.reporter.failures.Load(); n < 3 || n > 10 {
			t.Errorf("%d tries in 5 s, want about one each second", n)
		}
		w.fail(nil)
		time.Sleep(2 * time.Second)
		w.said("fail 1")
	})
}

func TestAnOutageOfTheStateIsLoggedOnce(t *testing.T) {
	withReporter(t, func(w *reporterWorld) {
		var log strings.Builder // written only by the reporter, and read while it sleeps
		w.reporter.log = slog.New(slog.NewTextHandler(&log, nil))
		w.fail(errors.New("no leader"))
		w.down[1] = true
		w.connect("10.0.0.1")
		time.Sleep(time.Minute)
		w.fail(nil)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := log.String(); strings.Count(got, "not saved") != 1 || strings.Count(got, "saved again") != 1 {
			t.Errorf("want one line at the start of the outage and one at its end, got\n%s", got)
		}
	})
}

// TestNodesThatSeeDifferentThingsDoNotArgue: where all have clients, each goes by its own health
// checks, and tells the others once that it does not agree.
func TestNodesThatSeeDifferentThingsDoNotArgue(t *testing.T) {
	w := newWorld(t, 1)
	w.apply(state.SetLevel{Level: 3}, state.Set{Option: state.OptHealth, Value: state.Text("http /")})
	v := w.config.Load().slots[0].server
	v.watched.Store(true)
	server := func() *state.Server { return &w.machine.View().Service("").Servers[0] }
	for i, want := range []state.Time{0, 2, 3} {
		w.apply(state.UpdateHealth{Was: server().Address, Port: server().Port, From: server().Down.Since, To: state.Down{Since: state.Time(i + 1)}})
		if v.sync.queued.Load() {
			w.reporter.reportAll(t.Context())
		}
		if got := server().Down.Since; got != want || v.down.Load() != nil {
			t.Errorf("reported %d times: the state says %d, want %d; here it is %+v", i+1, got, want, v.downNow())
		}
	}
}
