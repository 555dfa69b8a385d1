package backend

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pen/internal/health"
	"pen/state"
)

// observed is a world whose transitions are told and logged.
type observed struct {
	*world
	serving bool
	log     bytes.Buffer
	changes []string
}

func newObserved(t *testing.T, servers int) *observed {
	t.Helper()
	w := &observed{world: newWorld(t, servers), serving: true}
	w.Service.log = slog.New(slog.NewTextHandler(&w.log, &slog.HandlerOptions{Level: slog.LevelInfo}))
	w.transitionHook = &transitionHook{serving: func() bool { return w.serving }, notify: func(c ServerTransition) {
		w.changes = append(w.changes, fmt.Sprintf("%s %s down=%v %s", serverName(c.Server), c.Address, c.Down, c.Reason))
	}}
	w.apply(state.SetLevel{Level: 3})
	return w
}

// wantTransitions compares what was reported since the last time, and how many lines the log has
// about it.
func (w *observed) wantTransitions(want ...string) {
	w.t.Helper()
	if !slices.Equal(w.changes, want) {
		w.t.Errorf("reported %q, want %q", w.changes, want)
	}
	if n := strings.Count(w.log.String(), "\n"); n != len(want) {
		w.t.Errorf("%d lines in the log, want %d:\n%s", n, len(want), w.log.String())
	}
	w.changes = nil
	w.log.Reset()
}

// checked is a result of the health checks of server i.
func (w *observed) checked(i int, err error) {
	v := w.config.Load().slots[i].server
	v.watched.Store(true)
	(&Monitor{}).note(checkedServer{w.Service, v}, health.Result{Err: err, Down: err != nil, Changed: (v.down.Load() == nil) == (err != nil)})
}

func (w *observed) connects(i int, err error) {
	v := w.config.Load().slots[i].server
	v.reserve(1)
	v.connects.Add(1)
	if w.pending.Add(1); err != nil {
		w.Failed(v, err, w.now)
		return
	}
	w.Connected(v, w.now)
	v.release()
}

var errAnswer = errors.New("HTTP 503 instead of 200")

// TestATransitionIsReportedOnce: whoever finds out that a server is down or back, others find it
// out as well.
func TestATransitionIsReportedOnce(t *testing.T) {
	w := newObserved(t, 2)
	w.set(state.OptHealth, state.Text("http /"))
	w.connects(1, errRefused)
	w.connects(1, errRefused)
	w.checked(1, errAnswer)
	w.wantTransitions("B 10.0.1.11:80 down=true connection refused")
	w.now += 31_000
	w.connects(1, nil)
	w.wantTransitions()
	w.checked(1, nil)
	w.wantTransitions("B 10.0.1.11:80 down=false passes its health checks")
	w.checked(1, errAnswer)
	w.wantTransitions("B 10.0.1.11:80 down=true HTTP 503 instead of 200")
	w.checked(1, errAnswer)
	w.connects(1, errRefused)
	w.checked(1, nil)
	w.now += 31_000
	w.log.Reset() // the failed connect
	w.connects(1, nil)
	w.wantTransitions("B 10.0.1.11:80 down=false answers again")
	if got := w.ServerStats()[1]; got.WentDown != 2 || got.CameUp != 2 {
		t.Errorf("counted %d times down and %d up, want 2 and 2", got.WentDown, got.CameUp)
	}
}

// TestANewHolderReportsWhatIsNew: and not what the one before has told.
func TestANewHolderReportsWhatIsNew(t *testing.T) {
	w := newObserved(t, 3)
	w.serving = false
	down := w.machine.View().Service("").Servers
	for i := range 2 {
		w.apply(state.MarkFailed{Index: i, Was: down[i].Address, Port: down[i].Port, FailedAt: w.now})
	}
	w.set(state.OptHealth, state.Text("tcp"))
	w.apply(state.UpdateHealth{Index: 2, Was: down[2].Address, Port: down[2].Port, To: state.Down{Since: w.now, Reason: "x"}})
	w.wantTransitions()
	w.serving = true
	w.now += 31_000
	w.connects(1, nil)
	w.wantTransitions("B 10.0.1.11:80 down=false answers again")
	w.checked(2, nil)
	w.wantTransitions("C 10.0.1.12:80 down=false passes its health checks")
	w.connects(0, errRefused)
	w.log.Reset() // the failed connect
	w.wantTransitions()
}

// TestAClearedFailureIsReportedByTheOnlyNodeWithClients: else who was told that a server is down
// would believe it for ever.
func TestAClearedFailureIsReportedByTheOnlyNodeWithClients(t *testing.T) {
	for _, shared := range []bool{false, true} {
		w := newObserved(t, 1)
		w.transitionHook.shared = func() bool { return shared }
		enable := func() { w.apply(state.SetServer{Fields: state.FieldFailedAt | state.FieldOutUntil}) }
		w.connects(0, errRefused)
		w.reporter.reportAll(t.Context())
		w.wantTransitions("A 10.0.1.10:80 down=true connection refused")
		enable()
		if shared {
			w.wantTransitions()
			continue
		}
		w.wantTransitions("A 10.0.1.10:80 down=false its failure was cleared")
		w.connects(0, errRefused)
		w.wantTransitions("A 10.0.1.10:80 down=true connection refused")
	}
}

// TestWhileTheClientsMoveTheNewHolderReports: it has found that the server is there, and this node,
// which still has clients, hears of it by the state. When they come back it knows what was told.
func TestWhileTheClientsMoveTheNewHolderReports(t *testing.T) {
	w, moving := newObserved(t, 1), false
	w.transitionHook.shared = func() bool { return moving }
	w.connects(0, errRefused)
	w.reporter.reportAll(t.Context())
	w.wantTransitions("A 10.0.1.10:80 down=true connection refused")
	moving = true
	srv := w.machine.View().Service("").Servers[0]
	w.apply(state.ClearFailed{Was: srv.Address, Port: srv.Port, FailedAt: srv.FailedAt})
	w.wantTransitions()
	moving = false
	w.connects(0, errRefused)
	w.wantTransitions("A 10.0.1.10:80 down=true connection refused")
}

// TestAnotherAddressIsANewBeginning: as when a name moves away from a dead machine. What becomes of
// the old one is no news.
func TestAnotherAddressIsANewBeginning(t *testing.T) {
	w := newObserved(t, 2)
	move := func(to string) {
		srv := state.Server{Port: 80}
		if srv.Host = to; to != "" {
			srv.IP = netip.MustParseAddr(to)
		}
		w.apply(state.SetServer{Index: 1, Fields: state.FieldAddress | state.FieldPort, Server: srv})
	}
	before := w.config.Load().slots[1].server
	before.reserve(1) // a connection that stays
	w.connects(1, errRefused)
	w.wantTransitions("B 10.0.1.11:80 down=true connection refused")
	move("")
	w.wantTransitions()
	move("10.0.1.99")
	w.wantTransitions("B 10.0.1.99:80 down=false it has another address")
	w.ServerUp(before, w.now)
	w.blacklist(before, errRefused, w.now)
	w.log.Reset() // the failed connect
	w.wantTransitions()
	w.connects(1, errRefused)
	w.wantTransitions("B 10.0.1.99:80 down=true connection refused")
	move("10.0.1.98")
	w.wantTransitions("B 10.0.1.98:80 down=false it has another address")
	move("10.0.1.97")
	w.wantTransitions()
}

// TestWithoutABlacklistTimeNobodyGoesDown: connects fail and succeed by turns, and clients
// try the server all the same.
func TestWithoutABlacklistTimeNobodyGoesDown(t *testing.T) {
	w := newObserved(t, 1)
	w.set(state.OptBlacklist, state.Int(0))
	for range 10 {
		w.connects(0, errRefused)
		w.connects(0, nil)
	}
	w.log.Reset()
	w.wantTransitions()
}

func TestTheLogNamesThePortOfAFailedCheck(t *testing.T) {
	for _, port := range []int{0, 9000} {
		w := newObserved(t, 1)
		w.set(state.OptHealth, state.Text("tcp"))
		w.set(state.OptHealthPort, state.Int(port))
		var got uint16
		w.transitionHook.notify = func(c ServerTransition) { got = c.CheckPort }
		w.checked(0, errAnswer)
		line, _, _ := strings.Cut(w.log.String(), "\n")
		if int(got) != port || strings.Contains(line, fmt.Sprint(" health_port=", port)) != (port != 0) {
			t.Errorf("health_port %d: the transition has %d, and the log:\n%s", port, got, line)
		}
	}
}
