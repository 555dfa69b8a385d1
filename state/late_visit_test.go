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
