package backend

import (
	"testing"

	"pen/state"
)

// TestWhoPassesAServerBy is the table of selection_skipped.go: isTakenOut, mayBeTakenOut,
// isSkipped, isSkippedBy and IsLeaving for a flow.
func TestWhoPassesAServerBy(t *testing.T) {
	wanted := func(s state.ServerState) func(*world, *Server) {
		return func(w *world, _ *Server) {
			w.server(1, func(srv *state.Server) { srv.State = s }, state.FieldState)
		}
	}
	disable := func(w *world, _ *Server) {
		w.server(1, func(srv *state.Server) { srv.OutUntil = state.Forever }, state.FieldOutUntil)
	}
	mark := func(w *world, v *Server) { w.blacklist(v, errRefused, w.now) }
	operatorMark := func(w *world, v *Server) {
		mark(w, v)
		v.operatorMark.Store(v.failedAt.Load())
	}
	failedCheck := func(w *world, v *Server) {
		w.set(state.OptHealth, state.Text("tcp"))
		v.down.Store(&state.Down{Since: w.now})
	}
	for _, test := range []struct {
		name string
		put  func(*world, *Server)
		want [5]bool
	}{
		{"ready", wanted(state.Ready), [5]bool{}},
		{"drain", wanted(state.Drain), [5]bool{true, true, true, false, false}},
		{"leave", wanted(state.Leave), [5]bool{true, true, true, true, true}},
		{"maint", wanted(state.Maint), [5]bool{true, true, true, true, true}},
		{"disable", disable, [5]bool{true, true, true, true, true}},
		{"mark", mark, [5]bool{false, false, true, true, true}},
		{"mark that may be an operator's", operatorMark, [5]bool{false, true, true, true, true}},
		{"failed check", failedCheck, [5]bool{false, false, true, true, true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.apply(state.SetLevel{Level: 3})
			w.useUDP()
			v := w.config.Load().slots[1].server
			test.put(w, v)
			cfg, returning := w.config.Load(), &Selection{origin: byMemory, index: 1, remembered: 1}
			got := [5]bool{
				v.isTakenOut(w.now), cfg.mayBeTakenOut(v, w.now), cfg.isSkipped(v, w.now),
				cfg.isSkippedBy(returning, v, clientN(1), w.now), w.IsLeaving(v, w.now),
			}
			if got != test.want {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}
