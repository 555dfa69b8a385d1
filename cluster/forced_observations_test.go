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
		pending = withObservation(base, 1, pending, withRequestID(c))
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
	got := f.applyTo(base, 1)
	if a, b := got.Service("").Servers[0].IP, want.Service("").Servers[0].IP; a != b || a == first.IP {
		t.Errorf("the server is at %v, want %v", a, b)
	}
	if diff := cmp.Diff(want.Tickets(), got.Tickets()); diff != "" {
		t.Errorf("ticket keys (-want +got):\n%s", diff)
	}
}

// A survivor that still leads writes its proposals to the log. They take effect at a restart, and the
// merged observations must follow them.
func TestMergedObservationsFollowThoseInTheLog(t *testing.T) {
	round := func(v *state.View) (all []state.Command) {
		address, version := v.Service("").Servers[0].Address, v.Certificate("a.test").Version
		for _, o := range []state.Op{
			state.UpdateServerIP{Was: address, To: address.IP.Next()},
			state.PutCertificate{Was: version, Name: "a.test", Version: version + 1},
			state.RotateTickets{Was: v.Tickets()[0].Since, Key: [32]byte{byte(version)}},
		} {
			all = append(all, withRequestID(state.Command{Time: v.Time + 1000, Ops: []state.Op{o}}))
		}
		return all
	}
	committed, err := state.New().View().Preview(state.Command{Time: 1, Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: state.Address{Host: "app.test", IP: netip.MustParseAddr("10.0.0.1")}}},
		state.RotateTickets{},
	}})
	must(t, err)
	pending := round(committed)
	replayed := previewAll(committed, pending)
	want := replayed
	for range 2 * state.MaxTickets {
		next := round(want)
		for _, c := range next {
			pending = withObservation(replayed, 1, pending, c)
		}
		want = previewAll(want, next)
	}
	observed := func(v *state.View) []any {
		return []any{v.Service("").Servers[0].IP.String(), v.Certificates(), v.Tickets()}
	}
	if diff := cmp.Diff(observed(want), observed(previewForced(replayed, 1, pending))); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestMergingRevivesNoStaleAddress(t *testing.T) {
	first := state.Address{Host: "app.test", IP: netip.MustParseAddr("10.0.0.1")}
	stale, current := first.IP.Next(), first.IP.Next().Next()
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: state.Address{Host: first.Host, IP: current}}},
		state.SetServer{Index: 1, Fields: state.FieldAddress, Server: state.Server{Address: first}},
	}})
	must(t, err)
	var pending []state.Command
	for slot, to := range []netip.Addr{stale, current} {
		update := state.UpdateServerIP{Index: slot, Was: first, To: to}
		pending = withObservation(base, 1, pending, withRequestID(state.Command{Ops: []state.Op{update}}))
	}
	for slot, s := range previewForced(base, 1, pending).Service("").Servers[:2] {
		if s.IP != current {
			t.Errorf("server %d is at %v, want %v", slot, s.IP, current)
		}
	}
}

func TestForcedCertificatesAreMergedByName(t *testing.T) {
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.PutCertificate{Name: "a.test", Version: 7},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var pending []state.Command
	want := base
	for i := range 2 * MaxForced {
		c := want.Certificate([]string{"a.test", "b.test"}[i%2])
		o := state.PutCertificate{Was: c.Version, Name: c.Name, Version: c.Version + 1, Failures: i}
		if i%7 == 0 && i > 1 {
			o.Was-- // stale
		}
		command := state.Command{Ops: []state.Op{o}}
		if want, err = want.Preview(command); err != nil || !IsObservation(command) {
			t.Fatalf("no observation: %v", err)
		}
		pending = withObservation(base, 1, pending, withRequestID(command))
	}
	if len(pending) != 1 {
		t.Fatalf("got %d forced changes, want 1", len(pending))
	}
	got := previewForced(base, 1, pending)
	if diff := cmp.Diff(want.Certificates(), got.Certificates()); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestForcedVerdictsAreMergedByServer(t *testing.T) {
	address := state.Address{Host: "db.test", IP: netip.MustParseAddr("10.0.0.1")}
	base, err := state.New().View().Preview(state.Command{Ops: []state.Op{
		state.SetLevel{Level: state.NewestLevel},
		state.SetServer{Fields: state.FieldAddress, Server: state.Server{Address: address}},
		state.SetServer{Index: 1, Fields: state.FieldAddress | state.FieldDown, Server: state.Server{Address: address, Down: state.Down{Since: 1, Reason: "replica"}}},
	}})
	if err != nil {
		t.Fatal(err)
	}
	var pending []state.Command
	second := state.Down{Since: 5, Reason: "second"}
	for _, o := range []state.UpdateHealth{{To: state.Down{Since: 5, Reason: "refused"}}, {Index: 1, From: 1}, {From: 5, To: second}} {
		o.Was = address
		pending = withObservation(base, 1, pending, withRequestID(state.Command{Time: 9, Ops: []state.Op{o}}))
	}
	if got := previewForced(base, 1, pending).Service("").Servers; len(pending) != 1 || got[0].Down != second || got[1].Down.Since != 0 {
		t.Errorf("%d changes give %v and %v; want one that gives %v and no verdict", len(pending), got[0].Down, got[1].Down, second)
	}
}
