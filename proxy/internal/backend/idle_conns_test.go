package backend

import (
	"net/netip"
	"testing"
)

func TestIdleConnectionsCountTowardsTheLimitOfANewOne(t *testing.T) {
	w := newWorld(t, 1)
	w.limits(0, 2, 3)
	crowded := func(client string) bool {
		addr := netip.MustParseAddr(client)
		sel := w.Select(addr, 4711, w.now)
		v, ok := w.NextNow(&sel, addr, w.now)
		if !ok {
			t.Fatalf("%s gets no server, although idle connections have no reservation", client)
		}
		defer w.Cancel(v)
		return w.IsCrowded(&sel, v)
	}
	const known, stranger = "10.0.0.1", "10.0.0.2"
	for idle, want := range []struct{ known, stranger bool }{{}, {}, {false, true}, {true, true}} {
		v := w.holds(known, "A")
		if idle > 0 {
			v.AddIdle(idle)
		}
		w.Release(v)
		if k, s := crowded(known), crowded(stranger); k != want.known || s != want.stranger {
			t.Errorf("%d idle: crowded for a known client %t, for a new one %t; want %+v", idle, k, s, want)
		}
	}
	if w.limits(0, 0, 0); crowded(stranger) {
		t.Error("crowded without a limit")
	}
}
