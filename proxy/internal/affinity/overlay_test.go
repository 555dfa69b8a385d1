package affinity

import (
	"bytes"
	"runtime"
	"sync"
	"testing"

	"pen/state"
)

// Slots are given in order of arrival, so they show the order in which a backlog is replicated.
func TestShardsKeepTheOrderOfArrival(t *testing.T) {
	const clients = 3*batchMax + 5
	_, at := newFakeStore(t, set(state.OptClientsMax, clients))
	now := present()
	for i := range clients {
		at.SetServer(clientN(i), 1, ByTurn, now)
	}
	visits, left := at.Unreplicated(now, 1000)
	if len(visits) != 1000 || left != clients-1000 || visits[0].Client != clientN(left) || visits[999].Client != clientN(clients-1) {
		t.Errorf("%d unreplicated from %v on and %d left, want the newest 1000", len(visits), visits[0].Client, left)
	}
	for _, want := range []int{batchMax, batchMax, batchMax, 5, 0} {
		if n, err := at.flushBatch(t.Context()); n != want || err != nil {
			t.Fatalf("a batch of %d, %v; want %d", n, err, want)
		}
	}
	for i := range clients {
		if slot := at.Slot(clientN(i)); slot != i {
			t.Fatalf("client %d has slot %d", i, slot)
		}
	}
}

// With one client's locks held, it would hang if the others needed them.
func TestClientsShareNoLock(t *testing.T) {
	_, at := newFakeStore(t)
	now := present()
	for i := range 10 {
		at.SetServer(clientN(i), 1, ByTurn, now)
	}
	at.Flush(t.Context())
	held := at.overlay.lock(fingerprint(clientN(0)))
	defer held.mu.Unlock()
	counters, _ := at.counters.lock(0)
	defer counters.mu.Unlock()
	served := 0
	for i := 1; i < 10; i++ {
		if client := clientN(i); &at.overlay.shards[fingerprint(client)>>32%shards] != held {
			server, slot := at.Record(client, now+5000)
			at.CountTraffic(client, slot, 1, 1)
			served += server
		}
	}
	if served < 7 {
		t.Errorf("%d of 9 clients were served, want at least 7", served)
	}
}

// The look-up of an expired client takes the lock of its counters, which holds it up at the right moment.
func TestAClientThatIsSavedDuringItsLookUpIsNotNew(t *testing.T) {
	for _, want := range []int{2, state.None} {
		store, at := newFakeStore(t, set(state.OptTracking, 10))
		save := func(server int, when state.Time) {
			store.machine.Apply(state.Command{Time: when, Ops: []state.Op{state.Visits{Service: at.id, Clients: []state.Visit{{Client: clientN(0), Server: server}}}}})
		}
		save(1, present())
		later, got := present()+60_000, make(chan int)
		counters, _ := at.counters.lock(0)
		go func() {
			server, _ := at.Record(clientN(0), later)
			got <- server
		}()
		for stacks := make([]byte, 1<<20); !bytes.Contains(stacks[:runtime.Stack(stacks, true)], []byte("latestPossibleUse")); {
			runtime.Gosched()
		}
		if want != state.None {
			save(want, later)
		}
		counters.mu.Unlock()
		if server := <-got; server != want {
			t.Errorf("got server %d, want %d", server, want)
		}
	}
}

func TestNoVisitIsLostDuringFlushes(t *testing.T) {
	const loops, clients, rounds = 4, 500, 20
	_, at := newFakeStore(t)
	now := present()
	var wg sync.WaitGroup
	for range loops {
		wg.Go(func() {
			for i := range clients * rounds {
				_, slot := at.Record(clientN(i%clients), now+state.Time(i/clients)*useResolution)
				at.CountTraffic(clientN(i%clients), slot, 1, 0)
				if i%999 == 0 {
					at.Flush(t.Context())
				}
			}
		})
	}
	wg.Wait()
	at.Flush(t.Context())
	for i := range clients {
		if c, _ := at.Find(clientN(i), now); c.Connects != loops*rounds || c.Sent != loops*rounds || c.Slot < 0 {
			t.Fatalf("got %+v, want %d connects and bytes", c, loops*rounds)
		}
	}
	if n := at.overlay.size.Load(); n != 0 {
		t.Errorf("%d clients are left in the overlay", n)
	}
}
