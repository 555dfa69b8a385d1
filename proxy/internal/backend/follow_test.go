package backend

import (
	"net/netip"
	"strconv"
	"testing"

	"pen/state"
)

// following makes a world of servers on machines, "1:80 2:80", whose service follows another.
func following(t *testing.T, other *world, machines ...int) *world {
	w := newWorld(t, 0)
	for i, machine := range machines {
		ip := netip.AddrFrom4([4]byte{10, 0, 2, byte(machine)})
		w.apply(state.SetServer{Index: i, Fields: state.FieldAddress | state.FieldPort, Server: state.Server{Address: state.Address{Host: ip.String(), IP: ip}, Port: uint16(1000 + i)}})
	}
	if other != nil {
		w.followed.Store(other.Service)
	}
	return w
}

func TestAServiceFollowsAnother(t *testing.T) {
	for _, c := range []struct {
		name        string
		there, here []int // machines of the servers
		has         int   // the server that the client has there
		change      func(*world)
		want        int // and gets here; state.None: as if nothing was followed
	}{
		{"the same machine, in another order", []int{1, 2, 3}, []int{3, 1, 2}, 0, nil, 1},
		{"the second server of a machine", []int{1, 2, 1}, []int{1, 2, 1}, 2, nil, 2},
		{"the second server of a machine that has one here", []int{1, 2, 1}, []int{3, 1, 2}, 2, nil, 1},
		{"a machine that has no server here", []int{1, 2}, []int{2, 3, 4}, 0, nil, state.None},
		{"a server that has failed", []int{1, 2}, []int{1, 2, 3}, 0, func(w *world) { w.Failed(w.config.Load().slots[0].server, errRefused, w.now) }, state.None},
		{"a server that is drained", []int{1, 2}, []int{1, 2, 3}, 0, func(w *world) { w.apply(state.SetLevel{Level: 3}); w.wants(0, state.Drain) }, state.None},
		{"roundrobin", []int{1, 2}, []int{1, 2, 3}, 0, func(w *world) { w.set(state.OptRoundRobin, state.Bool(true)) }, state.None},
	} {
		t.Run(c.name, func(t *testing.T) {
			other := following(t, nil, c.there...)
			w := following(t, other, c.here...)
			if c.change != nil {
				c.change(w)
			}
			for i := range 5 { // whoever's turn it is
				client := netip.MustParseAddr("10.0.0." + strconv.Itoa(i+1))
				other.Connecting(&Selection{remembered: state.None}, other.config.Load().slots[c.has].server, client, other.now)
				sel := w.Select(client, 1, w.now)
				if c.want == state.None && sel.origin == byFollowing || c.want != state.None && int(sel.index) != c.want {
					t.Errorf("got server %d, origin %d, want %d", sel.index, sel.origin, c.want)
				}
			}
		})
	}
}

// The memory of the followed service counts first, so a client that has moved there moves here,
// too.
func TestFollowersMoveWithTheirClients(t *testing.T) {
	other := following(t, nil, 1, 2)
	w := following(t, other, 1, 2)
	other.followed.Store(w.Service) // each follows the other
	visit := func(w *world, want string) {
		t.Helper()
		w.visits("10.0.0.1", want)
	}
	visit(w, "B")
	visit(other, "B")
	other.down[1] = true
	visit(other, "B A")
	visit(w, "A")
	visit(other, "A")
	if next, why := w.Preview(netip.MustParseAddr("10.0.0.1"), 0, w.now); next != 0 || why.String() != "known" {
		t.Errorf("next is %d, %v", next, why)
	}
	other.Connecting(&Selection{remembered: state.None}, other.config.Load().slots[0].server, netip.MustParseAddr("10.0.0.9"), other.now)
	if next, why := w.Preview(netip.MustParseAddr("10.0.0.9"), state.None, w.now); next != 0 || why.String() != "follow" {
		t.Errorf("a new client: next is %d, %v", next, why)
	}
}
