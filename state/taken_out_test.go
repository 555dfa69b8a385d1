package state

import (
	"net/netip"
	"testing"
)

// outState has a server that an operator has taken out for an hour and one that has
// failed, at that level.
func outState(t *testing.T, level Level) *Machine {
	t.Helper()
	m := New()
	out := SetServer{"", 0, FieldFailedAt, Server{FailedAt: 3_600_000 - 30_000 + 100_000}} // as a command before level 3
	if level >= 3 {
		out = SetServer{"", 0, FieldOutUntil, Server{OutUntil: 3_700_000}}
	}
	server := func(i int) SetServer {
		return SetServer{"", i, FieldAddress | FieldPort, Server{Address: outAddress(i), Port: 80}}
	}
	for _, c := range []Command{
		{Time: 1000, Ops: []Op{SetLevel{level}, server(0), server(1)}},
		{Time: 100_000, Ops: []Op{out}},
		{Time: 100_000, Ops: []Op{MarkFailed{"", 1, outAddress(1), 80, 99_000}}},
	} {
		if level == 1 && c.Time == 1000 {
			c.Ops = c.Ops[1:]
		}
		if r := m.Apply(c); r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return m
}

func outAddress(i int) Address {
	return Address{"www", netip.AddrFrom4([4]byte{10, 0, 0, byte(i + 1)})}
}

// TestTakenOutIsNotFailed: at every level, after a restart and when the level rises.
func TestTakenOutIsNotFailed(t *testing.T) {
	for level := Level(1); level <= NewestLevel; level++ {
		check := func(what string, v *View) {
			t.Helper()
			taken, failed := v.Service("").Servers[0], v.Service("").Servers[1]
			if failed.OutUntil != 0 || failed.FailedAt != 99_000 {
				t.Errorf("level %d, %s: one that has failed is out until %d, failed at %d", level, what, failed.OutUntil, failed.FailedAt)
			}
			if v.Level() < 3 {
				if taken.FailedAt != 3_670_000 || taken.OutUntil != 0 {
					t.Errorf("level %d, %s: taken out until %d, marked at %d", level, what, taken.OutUntil, taken.FailedAt)
				}
				return
			}
			if taken.OutUntil != 3_700_000 || !taken.IsTakenOut(3_699_999) || taken.IsTakenOut(3_700_000) {
				t.Errorf("level %d, %s: taken out until %d, want 3700000", level, what, taken.OutUntil)
			}
			if taken.FailedAt != 0 {
				t.Errorf("level %d, %s: taken out, and failed at %d", level, what, taken.FailedAt)
			}
		}
		m := outState(t, level)
		check("as it came", m.View())
		check("restored", restored(t, saved(t, m)).View())
		if r := m.Apply(Command{Time: 100_000, Ops: []Op{SetLevel{NewestLevel}}}); r.Err != nil {
			t.Fatal(r.Err)
		}
		check("at the newest level", m.View())
	}
}

// A server that was taken out by its name stays out when the name moves; another one
// in its place has done nothing.
func TestOutStaysWithTheName(t *testing.T) {
	m := outState(t, 3)
	m.Apply(Command{Ops: []Op{UpdateServerIP{"", 0, outAddress(0), netip.MustParseAddr("10.0.0.9")}}})
	if got := m.View().Service("").Servers[0]; got.OutUntil != 3_700_000 || got.IP != netip.MustParseAddr("10.0.0.9") {
		t.Errorf("moved: out until %d at %v", got.OutUntil, got.IP)
	}
	m.Apply(Command{Ops: []Op{SetServer{"", 0, FieldAddress, Server{Host: "other", IP: netip.MustParseAddr("10.0.0.8")}}}})
	if got := m.View().Service("").Servers[0]; got.OutUntil != 0 {
		t.Errorf("another server: out until %d", got.OutUntil)
	}
}

// TestOutForGood: without an end, also where it was said before the level rose.
func TestOutForGood(t *testing.T) {
	m := outState(t, 2)
	m.Apply(Command{Ops: []Op{SetServer{"", 0, FieldFailedAt, Server{FailedAt: Forever - 30_000}}, MarkFailed{"", 0, outAddress(0), 80, 200_000}}})
	if got := restored(t, saved(t, m)).View().Service("").Servers[0].FailedAt; got != Forever-30_000 {
		t.Errorf("level 2: marked at %d", got)
	}
	m.Apply(Command{Ops: []Op{SetLevel{3}}})
	if got := m.View().Service("").Servers[0]; !got.OutUntil.IsForever() || got.OutUntil != Forever || got.FailedAt != 0 {
		t.Errorf("level 3: out until %d, failed at %d", got.OutUntil, got.FailedAt)
	}
	if got := outState(t, 3).View().Service("").Servers[0]; got.OutUntil.IsForever() {
		t.Error("an hour is no eternity")
	}
}
