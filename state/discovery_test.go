package state

import (
	"bytes"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

var appDiscovery = Discovery{Name: "app.test", Port: 80, First: 2, Last: 5, Soft: 9}

func targetAt(slot int, ip string, since Time) SetTarget {
	return SetTarget{
		Discovery: "app.test", Slot: slot, Host: "app.test", IP: netip.MustParseAddr(ip), Port: 80, Weight: 1, Since: since,
	}
}

func left(o SetTarget) SetTarget { o.Gone = true; return o }

func applyAt(t *testing.T, m *Machine, now Time, ops ...Op) *Service {
	t.Helper()
	if r := m.Apply(Command{Time: now, Ops: ops}); r.Err != nil {
		t.Fatal(r.Err)
	}
	return m.View().Service("")
}

func discovering(t *testing.T) *Machine {
	m := New()
	applyAt(t, m, 1000, SetLevel{4}, SetDiscovery{Discovery: appDiscovery}, targetAt(2, "10.0.0.1", 1000), targetAt(3, "10.0.0.2", 1000))
	return m
}

func TestSlotForgetsItsPastOnlyForAnotherServer(t *testing.T) {
	m := discovering(t)
	early, other, late := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("192.0.2.3")
	s := applyAt(t, m, 2000, Visits{1, []Visit{{early, 2, 0}, {other, 3, 0}}})
	known := func(client netip.Addr) bool { _, ok := s.Clients().Lookup(client); return ok }

	if s = applyAt(t, m, 3000, left(targetAt(2, "10.0.0.1", 3000))); s.Servers[2] != (Server{}) {
		t.Errorf("a server that has left is %+v", s.Servers[2])
	}
	if s = applyAt(t, m, 4000, targetAt(2, "10.0.0.1", 4000)); !known(early) || s.Servers[2].Soft != 9 {
		t.Errorf("a server that is back is %+v, and has its client: %t", s.Servers[2], known(early))
	}
	applyAt(t, m, 9000, SetServer{Index: 2, Fields: FieldState | FieldDown, Server: Server{State: Maint, Down: Down{1, "refused"}}}, Visits{1, []Visit{{late, 2, 0}}})
	s = applyAt(t, m, 9000, targetAt(2, "10.0.0.7", 5000))
	same(t, "the successor", s.Servers[2], Server{Address: targetAt(2, "10.0.0.7", 0).Address, Port: 80, Soft: 9, Weight: 1})
	same(t, "known clients", []bool{known(early), known(other), known(late)}, []bool{false, true, true})
}

func TestStaleTargetsChangeNothing(t *testing.T) {
	m := discovering(t)
	want := m.View().Service("").Servers
	foreign := targetAt(4, "10.0.0.9", 2000)
	foreign.Discovery = "other.test"
	same(t, "servers", applyAt(t, m, 2000, targetAt(2, "10.0.0.9", 999), targetAt(6, "10.0.0.9", 2000), foreign).Servers, want)
}

func TestDiscoveredServerIsNotEdited(t *testing.T) {
	for _, o := range []Op{RemoveServer{Index: 2}, SetServer{Index: 2, Fields: FieldWeight, Server: Server{Weight: 5}}} {
		if r := discovering(t).Apply(Command{Ops: []Op{o}}); r.Err == nil || !strings.Contains(r.Err.Error(), "comes from discover app.test") {
			t.Errorf("%v: got %v", o, r.Err)
		}
	}
}

// anyFileWithDiscovery draws settings with a discovery or none, and servers around its slots.
func anyFileWithDiscovery(t *rapid.T) *View {
	d := appDiscovery
	d.First, d.Port = rapid.IntRange(0, 4).Draw(t, "first"), rapid.Uint16Range(80, 81).Draw(t, "port")
	d.Last = rapid.IntRange(d.First, 6).Draw(t, "last")
	ops, has := []Op{SetLevel{4}}, rapid.IntRange(0, 3).Draw(t, "discovers") > 0
	if has {
		ops = append(ops, SetDiscovery{Discovery: d})
	}
	for _, slot := range rapid.SliceOfN(rapid.IntRange(0, 9), 0, 3).Draw(t, "servers") {
		if !has || !d.Has(slot) {
			ops = append(ops, SetServer{Index: slot, Fields: FieldPort, Server: Server{Port: 7}})
		}
	}
	v, err := New().View().Preview(Command{Ops: ops})
	if err != nil {
		t.Fatal(err)
	}
	return v
}

// Whatever is edited around them, discovered servers stay while their slots do, are in a snapshot,
// and are no difference to the file.
func TestDiscoveredServersAreNoSettings(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		base, want, m := anyFileWithDiscovery(t), anyFileWithDiscovery(t), New()
		ops := append([]Op{SetLevel{4}}, Ops(base)...)
		for _, slot := range rapid.SliceOfN(rapid.IntRange(0, 6), 0, 4).Draw(t, "targets") {
			o := targetAt(slot, "10.0.0.1", 0)
			o.Gone = rapid.Bool().Draw(t, "gone")
			ops = append(ops, o)
		}
		if r := m.Apply(Command{Ops: ops}); r.Err != nil {
			t.Fatal(r.Err)
		}
		have := m.View()
		if d := Diff(base, have); len(d) > 0 {
			t.Fatalf("differs from its file: %v", d)
		}
		if r := m.Apply(Command{Ops: Merge(base, want, have)}); r.Err != nil {
			t.Fatal(r.Err)
		}
		s := m.View().Service("")
		configured := func(s *Service) []Server {
			return slices.DeleteFunc(slices.Clone(s.Configured().Servers), func(v Server) bool { return v == Server{} })
		}
		if got, want := configured(s), configured(want.Service("")); !slices.Equal(got, want) {
			t.Fatalf("configured servers are %v, want %v", got, want)
		}
		d, discovers := s.Discoveries["app.test"]
		for slot := range 7 {
			stays := have.Service("").Discovered(slot) && discovers && d.Has(slot)
			if s.Discovered(slot) != stays || stays && s.Servers[slot].Port != d.Port {
				t.Fatalf("slot %d of %+v, want a discovered server: %t", slot, s.Servers, stays)
			}
		}
		var b bytes.Buffer
		restored := New()
		if _, err := m.View().WriteSettings(&b); err != nil {
			t.Fatal(err)
		}
		if err := restored.Restore(&b); err != nil {
			t.Fatal(err)
		}
		if got := restored.View(); !slices.Equal(got.Service("").Servers, s.Servers) || !slices.Equal(TargetOps(got), TargetOps(m.View())) {
			t.Fatalf("restored %+v, want %+v", got.Service(""), s)
		}
	})
}
