package state

import "testing"

// TestALateVisitDoesNotReplaceTheServer: a node that was cut off tells where it had sent a
// client when that one has long been elsewhere.
func TestALateVisitDoesNotReplaceTheServer(t *testing.T) {
	for level, late := range map[Level]int{2: 0, 3: 1} {
		m := New()
		apply := func(now Time, ops ...Op) {
			t.Helper()
			if r := m.Apply(Command{Time: now, Ops: ops}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		apply(1000, SetLevel{Level: level})
		for i := range 3 {
			apply(1000, SetServer{Index: i, Fields: FieldPort, Server: Server{Port: 80}})
		}
		id := m.View().Service("").ID
		visit := func(now Time, server int, ago uint32, want int) {
			t.Helper()
			apply(now, Visits{Service: id, Clients: []Visit{{Client: client(2), Server: server, Ago: ago}}})
			if e, _ := m.View().Service("").Clients().Lookup(client(2)); e.Server != want {
				t.Errorf("level %d, at %d: server %d, want %d", level, now, e.Server, want)
			}
		}
		visit(10_000, 1, 0, 1)
		visit(11_000, 0, 5, late)
		visit(11_100, 2, 1, 2) // a thread of the same node whose clock is a moment behind
		visit(20_000, 0, 0, 0)
	}
}

// A batch that a short cut has delayed arrives after the successor has served the same client.
func TestAnOvertakenBatchReplacesOnlyOlderChoices(t *testing.T) {
	for name, c := range map[string]struct {
		level       Level
		first       Visit // applied at 10.9 s
		delayedFrom Time
		want        int
	}{
		"in the same second":   {8, Visit{Server: 0}, 10_500, 0},
		"in the second before": {8, Visit{Server: 0}, 9_900, 0},
		"delayed for long":     {8, Visit{Server: 0, Ago: 3}, 5_000, 0},
		"an older choice":      {8, Visit{Server: 0, Ago: 1}, 10_500, 1},
		"no choice":            {8, Visit{Server: None}, 10_500, 1},
		"concurrent proposals": {8, Visit{Server: 0}, 10_890, 1},
		"as in 1.5.0":          {7, Visit{Server: 0}, 10_500, 1},
	} {
		m := New()
		apply := func(now Time, ops ...Op) {
			if r := m.Apply(Command{Time: now, Ops: ops}); r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		apply(1000, SetLevel{Level: c.level}, SetServer{Index: 1, Fields: FieldPort, Server: Server{Port: 80}})
		s := m.View().Service("")
		c.first.Client = client(2)
		apply(10_900, Visits{Service: s.ID, Clients: []Visit{c.first}})
		deferred := Visit{Client: client(2), Server: KeepServer} // must not count as a later choice
		apply(c.delayedFrom, Visits{Service: s.ID, Clients: []Visit{deferred, {Client: client(2), Server: 1}}})
		if e, _ := s.Clients().Lookup(client(2)); e.Server != c.want {
			t.Errorf("%s: server %d, want %d", name, e.Server, c.want)
		}
	}
}
