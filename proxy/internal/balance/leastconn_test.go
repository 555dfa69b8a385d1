package balance

import (
	"testing"

	"pen/state"
)

func TestLeastConn(t *testing.T) {
	if got := MethodOf(&state.Settings{LeastConn: true, Weight: true, Hash: state.HashOn}); got != LeastConn {
		t.Errorf("method %d, want leastconn", got)
	}
	for _, c := range []struct {
		name       string
		servers    []Server
		last, want int
	}{
		{"without weights", []Server{{Usable: true, Conns: 2}, {Usable: true, Conns: 1}, {Usable: true, Conns: 3}}, 1, 1},
		{"by weight", []Server{{Usable: true, Conns: 2}, {Usable: true, Conns: 5, Weight: 3}}, 1, 1},
		{"equal ones in turn", []Server{{Usable: true}, {Usable: true}, {Usable: true}}, 1, 2},
		{"going round", []Server{{Usable: true}, {Usable: true}, {}}, 1, 0},
		{"after the list got shorter", []Server{{Usable: true}}, 7, 0},
		{"none available", []Server{{Usable: true, Skipped: true}}, 0, state.None},
		{"none", nil, 0, state.None},
	} {
		if got := pickFrom(Params{Method: LeastConn, Last: c.last}, c.servers); got != c.want {
			t.Errorf("%s: got %d, want %d", c.name, got, c.want)
		}
	}
}

func TestServersOfEqualPrioShare(t *testing.T) {
	list := []Server{{Usable: true, Prio: 2}, {Usable: true, Prio: 1, Weight: 1}, {Usable: true, Prio: 1, Weight: 3}, {Usable: true, Skipped: true}}
	q := Params{Method: Prio, SharedPrio: true}
	for _, want := range []int{1, 2, 1} {
		if q.Last = pickFrom(q, list); q.Last != want || !q.TakesTurns() {
			t.Fatalf("while idle: got %d, want %d in turn", q.Last, want)
		}
	}
	for range 40 {
		list[pickFrom(q, list)].Conns++
	}
	if list[1].Conns != 10 || list[2].Conns != 30 {
		t.Errorf("got %d and %d connections, want 10 and 30", list[1].Conns, list[2].Conns)
	}
	list[1].Skipped, list[2].Skipped = true, true
	if got := pickFrom(q, list); got != 0 {
		t.Errorf("after both have failed: got %d, want 0", got)
	}
}
