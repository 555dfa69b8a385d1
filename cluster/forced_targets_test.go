package cluster

import (
	"net/netip"
	"testing"

	"pen/state"
)

func TestDiscoveredServersOfALongFallbackAreMerged(t *testing.T) {
	var pending []state.Command
	ip := netip.MustParseAddr("10.0.0.0")
	for i := range 4 * MaxForced {
		ip = ip.Next()
		target := state.SetTarget{Slot: i % 2, IP: ip}
		pending = withObservation(state.New().View(), 1, pending, withRequestID(state.Command{Ops: []state.Op{target}}))
	}
	if len(pending) != 1 || len(pending[0].Ops) != 3 || !IsObservation(pending[0]) {
		t.Fatalf("got %v, want one command with a request id and two targets", pending)
	}
	for slot, want := range []netip.Addr{ip.Prev(), ip} {
		if got := pending[0].Ops[1+slot].(state.SetTarget); got.Slot != slot || got.IP != want {
			t.Errorf("got %v, want server %d at %v", got, slot, want)
		}
	}
}
