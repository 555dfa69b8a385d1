package backend

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"pen/internal/health"
	"pen/state"
)

// A server of datagrams has no connect that could be tried, so an answer to a check ends its mark.
func TestAnAnsweredCheckEndsTheMarkOfAFlow(t *testing.T) {
	for _, c := range []struct {
		check  string
		port   int
		err    error
		after  time.Duration
		lifted bool
	}{
		{"udp ping pong", 0, nil, 2 * time.Second, true},
		{"dns who.example", 0, nil, 2 * time.Second, true},
		{"udp ping pong", 0, nil, 500 * time.Millisecond, false}, // it may have been asked before it failed
		{"udp ping pong", 0, errors.New("no answer"), 2 * time.Second, false},
		{"udp ping pong", 99, nil, 2 * time.Second, false}, // something else answers there
		{"tcp", 0, nil, 2 * time.Second, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 2)
			w.apply(state.SetLevel{Level: 3}, state.Set{Option: state.OptProtocol, Value: state.Int(int(state.UDP))},
				state.Set{Option: state.OptHealth, Value: state.Text(c.check)}, state.Set{Option: state.OptHealthPort, Value: state.Int(c.port)})
			v := w.config.Load().slots[0].server
			w.FlowFailed(v, errRefused, w.now)
			w.pass(c.after)
			v.watched.Store(true)
			(&Monitor{}).note(checkedServer{w.Service, v}, health.Result{Err: c.err})
			if lifted := v.failedAt.Load() == 0; lifted != c.lifted {
				t.Errorf("%s at port %d, %v after %v: lifted %v, want %v", c.check, c.port, c.err, c.after, lifted, c.lifted)
			}
		})
	}
}

func (w *world) useUDP() { w.set(state.OptProtocol, state.Int(int(state.UDP))) }

func TestAFlowMovesOnlyToSomethingBetter(t *testing.T) {
	mark := func(w *world, i int) { w.FlowFailed(w.at(i), errRefused, w.now) }
	allDown := func(w *world) {
		w.set(state.OptHealth, state.Text("udp ping pong"))
		w.at(0).down.Store(&state.Down{Since: w.now})
		w.at(1).down.Store(&state.Down{Since: w.now})
		w.updateAllDownPolicy()
	}
	for _, c := range []struct {
		name  string
		event func(*world)
		moves bool
	}{
		{"maint", func(w *world) { w.putInto(1, state.Maint) }, true},
		{"maint beside a failed server", func(w *world) { w.putInto(1, state.Maint); mark(w, 0) }, false},
		{"maint beside a full server", func(w *world) { w.putInto(1, state.Maint); w.limits(0, 1, 1); w.holds("10.0.0.9", "A") }, false},
		{"removed beside a failed server", func(w *world) { w.apply(state.RemoveServer{Index: 1}); mark(w, 0) }, true},
		{"marked", func(w *world) { mark(w, 1) }, true},
		{"marked by another transparent client", func(w *world) { w.set(state.OptTransparent, state.Bool(true)); mark(w, 1) }, false},
		{"marked and stubborn", func(w *world) { w.set(state.OptStubborn, state.Bool(true)); mark(w, 1) }, false},
		{"silent", func(w *world) { w.markSilent(w.at(1), inVain, w.now) }, false},
		{"a relieved backup", func(w *world) { w.backup(1, state.BackupOn, 0) }, false},
		{"all down", allDown, false},
		{"all down and refusing", func(w *world) { w.set(state.OptHealthAllDown, state.Int(int(state.AllDownRefuse))); allDown(w) }, false},
		{"all down but the emergency server", func(w *world) { w.special(state.Emergency); allDown(w) }, true},
	} {
		w, client := newWorld(t, 2), clientN(1)
		w.useUDP()
		v := w.holds(client.String(), "B")
		c.event(w)
		if got := w.MustLeave(v, client, w.now); got != c.moves {
			t.Errorf("%s: the flow moves: %t, want %t", c.name, got, c.moves)
		}
	}
}

func TestOneFlowTriesAServerWhoseMarkHasExpired(t *testing.T) {
	for _, c := range []struct {
		name    string
		outcome func(*world)
		want    string
	}{
		{"none yet", func(w *world) { w.now += 3500 }, "ABB"},
		{"a reply", func(w *world) { w.ServerUp(w.at(0), w.now) }, "ABA"},
		{"an error", func(w *world) { w.FlowFailed(w.at(0), errRefused, w.now); w.now += 10_000 }, "ABB"},
		{"the protocol has no replies", func(w *world) { w.now += 4000 }, "ABA"},
	} {
		w, client, got := newWorld(t, 2), clientN(1), ""
		w.useUDP()
		w.backup(1, state.BackupOn, 0)
		place := func() {
			sel := w.Select(client, 0, w.now)
			v, _ := w.NextNow(&sel, client, w.now)
			w.Connecting(&sel, v, client, w.now)
			w.FlowPlaced(v, w.now)
			got += serverName(v.index)
		}
		w.FlowFailed(w.at(0), errRefused, w.now)
		w.now += 30_000
		place()
		place()
		if w.MustLeave(w.at(0), client, w.now) {
			t.Errorf("%s: the trial flow has to move", c.name)
		}
		c.outcome(w)
		if place(); got != c.want {
			t.Errorf("%s: flows got %s, want %s", c.name, got, c.want)
		}
	}
}

func TestAFlowLeavesTheEmergencyServerForASoundOne(t *testing.T) {
	w := newWorld(t, 1)
	w.useUDP()
	w.special(state.Emergency)
	leaves := func(when string, want bool) {
		if got := w.MustLeave(w.at(state.Emergency), clientN(1), w.now); got != want {
			t.Errorf("%s: the flow moves: %t, want %t", when, got, want)
		}
	}
	leaves("beside a server that has not failed", true)
	w.FlowFailed(w.at(0), errRefused, w.now)
	w.now += 60_000
	leaves("beside an expired mark", false)
	w.set(state.OptHealth, state.Text("udp ping pong"))
	leaves("beside a healthy server", true)
	w.limits(0, 1, 1)
	w.holds("10.9.9.9", "A")
	leaves("beside a full server", false)
}
