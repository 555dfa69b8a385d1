package proxy

import (
	"testing"

	"pen/state"
)

func TestResetMissed(t *testing.T) {
	type change func(*testProxy)
	set := func(i int, fields state.ServerFields, v state.Server) change {
		return func(s *testProxy) { s.apply(state.SetServer{Index: i, Fields: fields, Server: v}) }
	}
	to := func(st state.ServerState) change { return set(0, state.FieldState, state.Server{State: st}) }
	down := func(i int) change {
		return set(i, state.FieldDown, state.Server{Down: state.Down{Since: present(), Reason: loading}})
	}
	keep := func(s *testProxy) { s.set(state.OptOnDown, state.Int(int(state.OnDownKeep))) }
	for _, tt := range []struct {
		name              string
		before, meanwhile []change
		reset             bool
	}{
		{name: "nothing"},
		{name: "drain", meanwhile: []change{to(state.Drain)}},
		{name: "maint", meanwhile: []change{keep, to(state.Maint)}, reset: true},
		{name: "maint before", before: []change{to(state.Maint)}},
		{name: "disabled", meanwhile: []change{set(0, state.FieldOutUntil, state.Server{OutUntil: state.Forever})}, reset: true},
		{name: "replaced", meanwhile: []change{set(0, state.FieldPort, state.Server{Port: 9})}, reset: true},
		{name: "down", meanwhile: []change{down(0)}, reset: true},
		{name: "all down", meanwhile: []change{down(0), down(1)}},
		{name: "on_down keep", meanwhile: []change{keep, down(0)}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			s := newTestProxy(t, Options{}, startServer(t, loopback, echo))
			s.apply(state.SetLevel{Level: state.NewestLevel})
			client := s.dial()
			defer client.Close()
			exchange(t, client, "before")
			s.server(1, startServer(t, loopback, echo), nil)
			s.SetMode(Suspended)
			for _, do := range tt.before {
				do(s)
			}
			before := s.machine.View()
			for _, do := range tt.meanwhile {
				do(s)
			}
			if s.ResetMissed(before, s.machine.View()); tt.reset {
				awaitReset(t, client)
			} else {
				exchange(t, client, "after")
			}
		})
	}
}
