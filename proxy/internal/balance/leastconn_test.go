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
