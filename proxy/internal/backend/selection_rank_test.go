package backend

import (
	"math"
	"net/netip"
	"slices"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"pen/state"
)

func (w *world) backup(i int, mode state.Backup, prio int) {
	w.server(i, func(s *state.Server) { s.Backup, s.Prio = mode, prio }, state.FieldBackup|state.FieldPrio)
}

func (w *world) putInto(i int, wanted state.ServerState) {
	w.server(i, func(s *state.Server) { s.State = wanted }, state.FieldState)
}

// Whatever the method and the order of the slots, and although failures show only at the connect.
func TestClientsGetTheBestRankThatWorks(t *testing.T) {
	methods := []state.Set{
		{Option: state.OptRoundRobin, Value: state.Bool(true)},
		{Option: state.OptLeastConn, Value: state.Bool(true)},
		{Option: state.OptPrio, Value: state.Bool(true)},
		{Option: state.OptHash, Value: state.Int(int(state.HashCompat))},
		{Option: state.OptHash, Value: state.Int(int(state.HashMachine))},
		{Option: state.OptWeightedRoundRobin, Value: state.Int(int(state.WeightedSticky))},
	}
	rapid.Check(t, func(r *rapid.T) {
		tiers := rapid.SliceOfN(rapid.IntRange(0, 2), 1, 7).Draw(r, "tiers")
		w := newWorld(t, len(tiers))
		w.apply(rapid.SampledFrom(methods).Draw(r, "method"))
		for i, tier := range tiers {
			w.backup(i, state.Backup(min(tier, 1)), tier-2)
		}
		for range 4 {
			w.now += 3600_000 // the marks expire
			best := math.MaxInt
			for i, tier := range tiers {
				wanted := rapid.SampledFrom([]state.ServerState{state.Ready, state.Ready, state.Maint}).Draw(r, "state")
				w.putInto(i, wanted)
				if w.down[i] = rapid.Bool().Draw(r, "refuses"); !w.down[i] && wanted == state.Ready {
					best = min(best, tier)
				}
			}
			for c := range 3 {
				if tried, v := w.connect(clientN(c).String()); v == nil && best != math.MaxInt || v != nil && tiers[v.index] != best {
					r.Fatalf("client %d tried %s, want tier %d", c, tried, best)
				}
			}
		}
	})
}

func TestOnlyAStickyBackupKeepsItsClients(t *testing.T) {
	for mode, want := range map[state.Backup]int{state.BackupOn: 0, state.BackupSticky: 1} {
		w, client := newWorld(t, 2), clientN(1)
		w.backup(1, mode, 0)
		w.putInto(0, state.Maint)
		v := w.holds(client.String(), "B")
		w.putInto(0, state.Ready)
		if leaves := w.MustLeave(v, client, w.now); leaves != (want == 0) {
			t.Errorf("backup %v: a kept connection leaves: %t", mode, leaves)
		}
		if sel := w.SelectByCookie(client, 1, w.now); int(sel.index) != want || w.SuitsCookie(v, state.None, client, w.now) {
			t.Errorf("backup %v: its cookie gets server %d, or a new browser its connection", mode, sel.index)
		}
		w.visits(client.String(), serverName(want))
		w.visits("10.0.0.2", "A")
	}
}

func TestClientsQueueForAFullServerUntilItIsUnavailable(t *testing.T) {
	w, client := newWorld(t, 2), clientN(2)
	w.backup(1, state.BackupOn, 0)
	w.limits(0, 1, 1)
	w.holds("10.0.0.1", "A")
	w.visits(client.String(), "-")
	w.set(state.OptQueue, state.Int(1))
	got := w.queued(client)
	w.putInto(0, state.Maint)
	if v := <-got; v != w.Server(1) {
		t.Errorf("got %v, want the backup", v)
	}
}

// queued adds a client that must wait, and returns where its server will arrive.
func (w *world) queued(client netip.Addr) <-chan *Server {
	w.t.Helper()
	sel, got := w.Select(client, 1, w.now), make(chan *Server, 1)
	waiter := &Waiter{Resume: func(_ Selection, v *Server) bool { got <- v; return true }}
	if v, mustWait := w.Next(&sel, client, w.now); !mustWait || !w.Enqueue(waiter, &sel, client, 1) || len(got) > 0 {
		w.t.Fatalf("the client does not wait; server %v", v)
	}
	return got
}

func TestDirectReturnUsesBackupsWhenNoOtherIsReachable(t *testing.T) {
	w := newWorld(t, 3)
	w.backup(1, state.BackupOn, 1)
	w.backup(2, state.BackupOn, 2)
	for first := range 3 {
		table, _ := w.DirectBalancer().Table(func(i int) bool { return i >= first })
		for c := range 50 {
			if got := table.Server(clientN(c), 0); got != first {
				t.Fatalf("got server %d, want %d", got, first)
			}
		}
	}
}

func TestACanaryGetsItsExactShareOfConcurrentClientsAndNewCookies(t *testing.T) {
	w := newWorld(t, 3)
	w.set(state.OptWeightedRoundRobin, state.Int(int(state.WeightedOn)))
	for i, weight := range []int{10, 0, 90} {
		w.server(i, func(s *state.Server) { s.Weight = weight }, state.FieldWeight)
	}
	var loops sync.WaitGroup
	for range 8 {
		loops.Go(func() {
			for range 125 {
				w.connect("10.0.0.1")
				sel := w.SelectByCookie(clientN(1), state.None, w.now)
				v, _ := w.NextNow(&sel, clientN(1), w.now)
				w.Connected(v, w.now)
			}
		})
	}
	loops.Wait()
	st := w.ServerStats()
	if got, want := []int{st[0].Conns, st[1].Conns, st[2].Conns}, []int{200, 0, 1800}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	w.down[0] = true
	w.visits("10.0.0.1", "A C")
}

func TestALateFailoverJoinsTheClientsNewServer(t *testing.T) {
	w, client := newWorld(t, 3), clientN(1)
	sel := w.Select(client, 0, w.now)
	dead, _ := w.NextNow(&sel, client, w.now)
	w.Connecting(&sel, dead, client, w.now)
	w.Failed(dead, errRefused, w.now)
	w.putInto(2, state.Drain)
	w.visits(client.String(), "A")
	w.putInto(2, state.Ready)
	if v, _ := w.NextNow(&sel, client, w.now); v != w.at(0) {
		t.Errorf("got server %v, want %v", v, w.at(0))
	}
}
