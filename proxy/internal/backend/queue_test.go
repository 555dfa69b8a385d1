package backend

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"pen/state"
)

// TestWhomAPlaceIsFor: a client takes any server, or with stubborn only its own; and who had the
// server may use hard.
func TestWhomAPlaceIsFor(t *testing.T) {
	w := newWorld(t, 2)
	w.limits(0, 1, 1)
	w.limits(1, 1, 2)
	w.set(state.OptQueue, state.Int(9))
	w.visits("10.0.0.1", "B")
	w.visits("10.0.0.2", "A")
	b, a := w.holds("10.0.0.3", "B"), w.holds("10.0.0.4", "A")
	var order []string
	wait := func(client string) {
		addr := netip.MustParseAddr(client)
		sel := w.Select(addr, 1, w.now)
		if _, mustWait := w.Next(&sel, addr, w.now); !mustWait {
			order = append(order, client+" at once")
			return
		}
		w.Enqueue(&Waiter{Resume: func(_ Selection, v *Server) bool {
			order = append(order, client+" "+serverName(v.index))
			return true
		}}, &sel, addr, 0)
	}
	wait("10.0.0.9")
	wait("10.0.0.2")
	wait("10.0.0.1") // has an extra place at B
	w.Release(a)
	w.set(state.OptStubborn, state.Bool(true))
	w.Release(b)
	w.Release(b) // now B has nobody, and the one who is left waits for A
	if got, want := strings.Join(order, ", "), "10.0.0.1 B, 10.0.0.9 A"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	w.Release(a)
	if got, want := strings.Join(order, ", "), "10.0.0.1 B, 10.0.0.9 A, 10.0.0.2 A"; got != want {
		t.Errorf("stubborn: got %s, want %s", got, want)
	}
}

func TestCookieWaitsForItsServer(t *testing.T) {
	w := newWorld(t, 2)
	w.limits(0, 1, 1)
	w.set(state.OptQueue, state.Int(2*maxQueueScan))
	addr := netip.MustParseAddr("10.0.0.1")
	var got []string
	var request func(sel Selection)
	request = func(sel Selection) {
		v, mustWait := w.Next(&sel, addr, w.now)
		switch {
		case !mustWait:
			got = append(got, serverName(v.index))
			w.Connected(v, w.now)
		case !w.Enqueue(&Waiter{Resume: func(sel Selection, v *Server) bool {
			if v == nil {
				v, _ = w.NextNow(&sel, addr, w.now)
			}
			got = append(got, serverName(v.index))
			w.attemptDone(v)
			return true
		}}, &sel, addr, 0):
			request(sel)
		}
	}
	send := func(named, n int) {
		for range n {
			request(w.SelectByCookie(addr, named, w.now))
		}
	}
	expect := func(when, want string) {
		t.Helper()
		if all := strings.Join(got, ""); all != want {
			t.Fatalf("%s: got %q, want %q", when, all, want)
		}
		got = nil
	}
	send(0, 2*maxQueueScan)
	expect("its server is full", "A")
	send(1, 1)
	send(state.None, 2)
	expect("others pass", "BBB")
	send(0, 2)
	expect("the queue is full", "B")
	w.Release(w.Server(0))
	expect("its server has room", "A")
	w.expireQueue(time.Now().Add(time.Hour))
	expect("after queue_timeout", strings.Repeat("B", 2*maxQueueScan-1))
	send(0, 1)
	w.server(0, func(s *state.Server) { s.State = state.Maint }, state.FieldState)
	expect("its server is taken out", "B")
}

// TestQueuedClientsKeepTheirTurns: no new client advances the round robin while they leave the queue.
func TestQueuedClientsKeepTheirTurns(t *testing.T) {
	for _, c := range []struct {
		name     string
		method   state.Set
		cookie   bool
		takenOut bool // the servers, while the clients arrive
		want     [2]int
	}{
		{name: "round robin", method: state.Set{Option: state.OptRoundRobin, Value: state.Bool(true)}, want: [2]int{10, 10}},
		{name: "new cookies", method: state.Set{Option: state.OptRoundRobin, Value: state.Bool(false)}, cookie: true, want: [2]int{10, 10}},
		{name: "canary", method: state.Set{Option: state.OptWeightedRoundRobin, Value: state.Int(int(state.WeightedOn))}, want: [2]int{2, 18}},
		{name: "no turn yet", method: state.Set{Option: state.OptWeightedRoundRobin, Value: state.Int(int(state.WeightedOn))}, takenOut: true, want: [2]int{2, 18}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 2)
			setBoth := func(limit int, takenOut bool) {
				var ops []state.Op
				for i, weight := range []int{10, 90} {
					srv := state.Server{Soft: limit, Weight: weight}
					if takenOut {
						srv.State = state.Maint
					}
					ops = append(ops, state.SetServer{Index: i, Fields: state.FieldSoft | state.FieldWeight | state.FieldState, Server: srv})
				}
				w.apply(ops...)
			}
			w.apply(c.method, state.Set{Option: state.OptQueue, Value: state.Int(20)})
			setBoth(1, false)
			w.connect("10.9.0.1")
			w.connect("10.9.0.2")
			setBoth(1, c.takenOut)
			var got [2]int
			for i := range 20 {
				var sel Selection
				if c.cookie {
					sel = w.SelectByCookie(clientN(i), state.None, w.now)
				} else {
					sel = w.Select(clientN(i), 1, w.now)
				}
				w.Enqueue(&Waiter{Resume: func(_ Selection, v *Server) bool { got[v.index]++; return true }}, &sel, clientN(i), 1)
			}
			setBoth(100, false)
			w.serveQueue(maxQueueScan)
			if got != c.want {
				t.Errorf("got %v, want %v", got, c.want)
			}
		})
	}
}
