package backend

import (
	"testing"

	"pen/state"
)

// TestWhoPassesAServerBy is the table of selection_skipped.go: isTakenOut,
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
	failedCheck := func(w *world, v *Server) {
		w.set(state.OptHealth, state.Text("tcp"))
		v.down.Store(&state.Down{Since: w.now})
	}
	for _, test := range []struct {
		name string
		put  func(*world, *Server)
		want [4]bool
	}{
		{"ready", wanted(state.Ready), [4]bool{}},
		{"drain", wanted(state.Drain), [4]bool{true, true, false, false}},
		{"leave", wanted(state.Leave), [4]bool{true, true, true, true}},
		{"maint", wanted(state.Maint), [4]bool{true, true, true, true}},
		{"disable", disable, [4]bool{true, true, true, true}},
		{"mark", mark, [4]bool{false, true, true, true}},
		{"failed check", failedCheck, [4]bool{false, true, true, true}},
	} {
		t.Run(test.name, func(t *testing.T) {
			w := newWorld(t, 3)
			w.apply(state.SetLevel{Level: 3})
			w.useUDP()
			v := w.config.Load().slots[1].server
			test.put(w, v)
			cfg, returning := w.config.Load(), &Selection{origin: byMemory, index: 1, remembered: 1}
			got := [4]bool{
				v.isTakenOut(w.now), cfg.isSkipped(v, w.now),
				cfg.isSkippedBy(returning, v, clientN(1), w.now), w.IsLeaving(v, w.now),
			}
			if got != test.want {
				t.Errorf("got %v, want %v", got, test.want)
			}
		})
	}
}
