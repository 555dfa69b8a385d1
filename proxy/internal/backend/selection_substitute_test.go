package backend

import (
	"net/netip"
	"slices"
	"testing"

	"pen/proxy/internal/affinity"
	"pen/state"
)

var spreadingMethods = map[string][]state.Op{
	"roundrobin":          nil,
	"weighted_roundrobin": {state.Set{Option: state.OptWeightedRoundRobin, Value: state.Int(int(state.WeightedSticky))}},
	"leastconn":           {state.Set{Option: state.OptLeastConn, Value: state.Bool(true)}},
	"hash":                {state.Set{Option: state.OptHash, Value: state.Int(int(state.HashOn))}},
	"hash machine":        {state.Set{Option: state.OptHash, Value: state.Int(int(state.HashMachine))}},
}

// serversOfClients lets n clients visit, and returns the server that each got.
func (w *world) serversOfClients(n int) (servers []int) {
	w.t.Helper()
	for c := range n {
		tried, v := w.connect(clientN(c).String())
		if v == nil {
			w.t.Fatalf("client %d tried %s", c, tried)
		}
		w.Release(v)
		servers = append(servers, v.index)
	}
	return servers
}

// takeOver replaces the service by that of another node, which knows only what was replicated.
func (w *world) takeOver() {
	w.affinity.Flush(w.t.Context())
	w.Service = New(w.machine.View().Service(""), Options{Propose: w.proposed})
	w.refresh()
}

// failTogether lets all of n clients that belong to the server begin a connect to it, before the first
// connect fails. That is what happens when a machine loses power.
func (w *world) failTogether(n, server int) {
	selections := map[netip.Addr]*Selection{}
	for c := range n {
		if client := clientN(c); w.affinity.ServerOf(client, w.now) == server {
			sel := w.Select(client, 1, w.now)
			v, _ := w.NextNow(&sel, client, w.now)
			w.Connecting(&sel, v, client, w.now)
			selections[client] = &sel
		}
	}
	for client, sel := range selections {
		w.Failed(w.at(server), errRefused, w.now)
		v, _ := w.NextNow(sel, client, w.now)
		w.Connecting(sel, v, client, w.now)
		w.Connected(v, w.now)
		w.Release(v)
	}
}

func TestTheClientsOfALostServerAreSpread(t *testing.T) {
	const clients, lost = 400, 1
	losses := map[string]func(*world){
		"maint":   func(w *world) { w.putInto(lost, state.Maint) },
		"refuses": func(w *world) { w.down[lost] = true },
		"refuses with blacklist 0": func(w *world) {
			w.set(state.OptBlacklist, state.Int(0))
			w.down[lost] = true
		},
		"loses power": func(w *world) { w.failTogether(clients, lost) },
	}
	for method, ops := range spreadingMethods {
		for loss, lose := range losses {
			t.Run(method+"/"+loss, func(t *testing.T) {
				w := newWorld(t, 4)
				w.apply(ops...)
				before := w.serversOfClients(clients)
				lose(w)
				after := w.serversOfClients(clients)

				heirs, moved := make([]int, 4), 0
				for c := range clients {
					if before[c] != lost {
						if after[c] != before[c] {
							t.Errorf("client %d moved from server %d to %d", c, before[c], after[c])
						}
						continue
					}
					heirs[after[c]]++
					moved++
					if entry, _ := w.affinity.Find(clientN(c), w.now); entry.Choice.Reason != affinity.ByFailover {
						t.Errorf("client %d: got the reason %v, want failover", c, entry.Choice.Reason)
					}
				}
				if moved < clients/5 || heirs[lost] > 0 || slices.Max(heirs) > moved/2 {
					t.Errorf("the servers got %v of %d clients, want at most half for each", heirs, moved)
				}

				w.takeOver()
				w.putInto(lost, state.Ready)
				w.down[lost] = false
				w.now += 60_000
				if got := w.serversOfClients(clients); !slices.Equal(got, after) {
					t.Errorf("after a takeover and the server's return: got %v, want %v", got, after)
				}
			})
		}
	}
}

// Nodes must agree on the substitute, whether or not they know of the failure before they connect.
func TestAHashHasOneSubstituteForAClient(t *testing.T) {
	fresh, known := newWorld(t, 4), newWorld(t, 4)
	fresh.apply(spreadingMethods["hash machine"]...)
	known.apply(spreadingMethods["hash machine"]...)
	fresh.putInto(1, state.Maint)
	known.serversOfClients(100)
	known.failTogether(100, 1)
	if got, want := known.serversOfClients(100), fresh.serversOfClients(100); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestHashCompatTakesTheNextSlot(t *testing.T) {
	w := newWorld(t, 5)
	w.set(state.OptHash, state.Int(int(state.HashCompat)))
	before := w.serversOfClients(100)
	w.putInto(1, state.Maint)
	w.down[4] = true
	next := []int{0, 2, 2, 3, 0}
	for c, got := range w.serversOfClients(100) {
		if want := next[before[c]]; got != want {
			t.Errorf("client %d of server %d: got %d, want %d", c, before[c], got, want)
		}
	}
}

func TestSubstitutesComeInTheOrderOfPrio(t *testing.T) {
	w := newWorld(t, 4)
	w.set(state.OptPrio, state.Bool(true))
	for i, prio := range []int{1, 4, 3, 2} {
		w.server(i, func(s *state.Server) { s.Prio = prio }, state.FieldPrio)
	}
	w.visits("10.0.0.1", "A")
	w.putInto(0, state.Maint)
	w.down[3], w.down[2] = true, true
	w.visits("10.0.0.1", "D C B")
}

func TestAClientThatStaysAwayDuringAFailureKeepsItsServer(t *testing.T) {
	for method, ops := range spreadingMethods {
		w := newWorld(t, 4)
		w.apply(ops...)
		before := w.serversOfClients(40)
		w.putInto(1, state.Maint)
		for c := range before {
			w.Preview(clientN(c), before[c], w.now)
		}
		w.putInto(1, state.Ready)
		if got := w.serversOfClients(40); !slices.Equal(got, before) {
			t.Errorf("%s: got %v, want %v", method, got, before)
		}
	}
}

func TestAClientGetsItsOwnServerWhenAllHaveFailed(t *testing.T) {
	for method, ops := range spreadingMethods {
		w := newWorld(t, 4)
		w.apply(ops...)
		before := w.serversOfClients(40)
		for c := range before {
			for i := range 4 {
				w.Blame(w.at(i), errRefused, w.now)
			}
			if tried, _ := w.connect(clientN(c).String()); tried != serverName(before[c]) {
				t.Errorf("%s: client %d tried %s, want %s", method, c, tried, serverName(before[c]))
			}
		}
	}
}

func TestSubstitutesEndAlthoughMarksExpire(t *testing.T) {
	w, client := newWorld(t, 3), clientN(1)
	w.set(state.OptPrio, state.Bool(true))
	sel := w.Select(client, 1, w.now)
	tried := map[int]bool{}
	for v, ok := w.NextNow(&sel, client, w.now); ok; v, ok = w.NextNow(&sel, client, w.now) {
		if sel.Tries() > 6 {
			t.Fatal("more than two attempts for each server")
		}
		tried[v.index] = true
		w.now += 60_000
		w.Failed(v, errRefused, w.now)
	}
	if len(tried) != 3 {
		t.Errorf("tried %v, want all servers", tried)
	}
}
