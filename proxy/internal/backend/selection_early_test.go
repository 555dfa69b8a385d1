package backend

import (
	"net/netip"
	"testing"

	"pen/state"
	"pen/test/lib/tier"
)

// TestRefusingCostsNoMemory: who refuses a flood of clients and counts the entries that decide
// allocates nothing.
func TestRefusingCostsNoMemory(t *testing.T) {
	w := newWorld(t, 1)
	client := netip.MustParseAddr("10.0.0.1")
	w.deny(1, "10.0.0.1")
	w.set(state.OptClientACL, state.Int(1))
	refuse := func() {
		if _, refused := w.RefusesEarly(client); !refused {
			t.Fatal("the client is not refused")
		}
	}
	refuse() // makes the counters of the list
	if n := tier.AllocsPerRun(t, 100, refuse); n != 0 {
		t.Errorf("%v allocations for a client that is refused", n)
	}
	if who, at := w.lastRefused[RefusedACL].Read(); who != client || at.IsZero() {
		t.Errorf("the last one was %v at %v", who, at)
	}
}
