package proxy

import (
	"errors"
	"sync/atomic"
	"syscall"
	"testing"

	"pen/state"
)

func TestOnDownReset(t *testing.T) {
	for _, c := range []struct {
		name, check string
		onDown      state.OnDown
		otherIsDown bool
		reset       bool
	}{
		{"another server is up", "redis", state.OnDownReset, false, true},
		{"clients would come back", "redis", state.OnDownReset, true, false},
		{"clients are refused", "redis primary", state.OnDownReset, true, true},
		{"not asked for", "redis", state.OnDownClose, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			a, b := newRedisLike(t), newRedisLike(t)
			s := newUnstartedProxy(t, Options{}, 0, a.at)
			s.start()
			s.checked(c.check, state.Set{Option: state.OptOnDown, Value: state.Int(int(c.onDown))})
			client := s.dial()
			defer client.Close()
			exchange(t, client, "before")
			s.server(1, b.at, nil)
			if c.otherIsDown {
				b.become("")
				s.saysDown(1, loading)
			}
			a.become("")
			s.saysDown(0, loading)
			if !c.reset {
				a.isAskedAgain(t)
				exchange(t, client, "after")
				return
			}
			if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("got %v, want a reset", err)
			}
			eventually(t, "the counter", func() bool { return s.frontend("").lostServer.Load() == 1 })
		})
	}
}

func TestDrainingNodeResetsOnTheHoldersVerdict(t *testing.T) {
	s := newTestProxy(t, Options{}, newRedisLike(t).at)
	s.checked("redis primary", state.Set{Option: state.OptOnDown, Value: state.Int(int(state.OnDownReset))})
	client := s.dial()
	defer client.Close()
	exchange(t, client, "before")
	s.SetMode(Draining)
	exchange(t, client, "draining")
	v := s.frontend("").backend.Spec().Servers[0]
	s.apply(state.UpdateHealth{Was: v.Address, Port: v.Port, To: state.Down{Since: present(), Reason: loading}})
	awaitReset(t, client)
}

func TestOldProcessResetsOnItsOwnVerdict(t *testing.T) {
	a := newRedisLike(t)
	var announced atomic.Int64
	s := newTestProxy(t, Options{OnServerTransition: func(ServerTransition) { announced.Add(1) }}, a.at)
	s.checked("redis primary", state.Set{Option: state.OptOnDown, Value: state.Int(int(state.OnDownReset))})
	client := s.dial()
	exchange(t, client, "before")
	s.FinishHandover()
	exchange(t, client, "after")
	a.become("slave")
	awaitReset(t, client)
	if err := s.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if down := s.machine.View().Service("").Servers[0].Down; announced.Load() > 0 || down.Since != 0 {
		t.Errorf("announced %d transitions and stored %+v, want neither", announced.Load(), down)
	}
}
