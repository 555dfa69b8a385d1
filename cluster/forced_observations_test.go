package cluster

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"pen/state"
)

// A name that moves every hour for a month, with a new ticket key every eight hours.
func TestObservationsOfAMonthAreMerged(t *testing.T) {
	first := state.Address{Host: "app.test", IP: netip.MustParseAddr("10.0.0.1")}
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.SetSeed{Seed: []byte("seed")},
		state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: first}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var pending []state.Command
	want := base
	observe := func(hour int, o state.Op) {
		c := state.Command{Time: state.Time(hour) * state.Time(time.Hour.Milliseconds()), Ops: []state.Op{o}}
		if want, err = want.Preview(c); err != nil {
			t.Fatal(err)
		}
		pending = withObservation(pending, withRequestID(c))
	}
	for hour := 1; hour <= 30*24; hour++ {
		was := want.Service("").Servers[0].Address
		observe(hour, state.UpdateServerIP{Was: was, To: was.IP.Next()})
		if hour%8 == 0 {
			rotation := state.RotateTickets{Key: [32]byte{byte(hour / 8)}}
			if keys := want.Tickets(); len(keys) > 0 {
				rotation.Was = keys[0].Since
			}
			observe(hour, rotation)
		}
	}
	if len(pending) != state.MaxTickets+1 {
		t.Errorf("%d changes wait, want %d", len(pending), state.MaxTickets+1)
	}
	f := &forcedChanges{}
	f.list.Store(&forcedList{commands: pending})
	got := f.applyTo(base)
	if a, b := got.Service("").Servers[0].IP, want.Service("").Servers[0].IP; a != b || a == first.IP {
		t.Errorf("the server is at %v, want %v", a, b)
	}
	if diff := cmp.Diff(want.Tickets(), got.Tickets()); diff != "" {
		t.Errorf("ticket keys (-want +got):\n%s", diff)
	}
}
