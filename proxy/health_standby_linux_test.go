package proxy

import (
	"testing"

	"pen/state"
)

// TestStandbyKnowsItsServers: it asks them by itself, and what it finds changes nothing of what the
// holder has said, until the clients are here.
func TestStandbyKnowsItsServers(t *testing.T) {
	a, b := newPage(t, "A"), newPage(t, "B")
	a.status.Store(503)
	s := newTestProxy(t, Options{Standby: true, CheckOnStandby: true}, a.at, b.at)
	s.checked("http /")
	knows := func(server int, want bool) {
		t.Helper()
		eventually(t, "what a check of the standby has found", func() bool {
			passed, known := s.LastCheck("", server)
			return known && passed == want
		})
	}
	knows(0, false)
	knows(1, true)
	s.apply(state.UpdateHealth{Index: 1, Was: s.machine.View().Service("").Servers[1].Address, Port: s.machine.View().Service("").Servers[1].Port, To: state.Down{Since: 1, Reason: "said the holder"}})
	s.apply(state.Set{Option: state.OptHealthRise, Value: state.Int(1)}) // asked again
	for i, want := range []string{"", "said the holder"} {
		if got := s.Servers("")[i].Down.Reason; got != want {
			t.Errorf("server %d is down because %q, want %q", i, got, want)
		}
	}
	s.SetMode(Serving)
	s.saysDown(0, "HTTP 503 instead of 200-399")
	s.saysDown(1, "")
}

// TestStandbyConnects: servers without a check are asked by a connect, and those that only the
// holder can reach not at all.
func TestStandbyConnects(t *testing.T) {
	a := newPage(t, "A")
	s := newTestProxy(t, Options{Standby: true, CheckOnStandby: true}, a.at)
	ctx := t.Context()
	eventually(t, "a connect of the standby", func() bool {
		passed, _ := s.LastCheck("", 0)
		return passed
	})
	if err := s.TryServer(ctx, "", 0); err != nil {
		t.Error(err)
	}
	s.apply(state.Set{Option: state.OptTransparent, Value: state.Bool(true)})
	if _, known := s.LastCheck("", 0); known {
		t.Error("what a standby can not know it seems to know")
	}
	if err := s.TryServer(ctx, "none", 0); err == nil {
		t.Error("a service that there is not was reached")
	}
}

// TestStandbyReachesServersOfUDP: a machine that refuses TCP at their port is there.
func TestStandbyReachesServersOfUDP(t *testing.T) {
	if !inOwnNetwork(t) {
		return
	}
	s := newTestProxy(t, Options{Standby: true, CheckOnStandby: true})
	s.set(state.OptProtocol, state.Int(int(state.UDP)))
	s.server(0, "127.0.0.1:514", nil)
	eventually(t, "a connect of the standby", func() bool {
		_, known := s.LastCheck("", 0)
		return known
	})
	if passed, _ := s.LastCheck("", 0); !passed {
		t.Error("it is not reached")
	}
}

// TestAnyUnanswered: clients wait for a server that accepts nobody.
func TestAnyUnanswered(t *testing.T) {
	a := newPage(t, "A")
	s := newTestProxy(t, Options{}, a.at)
	if s.get(); s.AnyConnectStalled() {
		t.Error("a server that answers lets nobody wait")
	}
	s.server(0, silent(t), nil)
	c := s.dial()
	defer c.Close()
	eventually(t, "a client that waits", s.AnyConnectStalled)
}
