package affinity

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/state"
)

// site is a store with the tables of a holder and a standby.
type site struct {
	*fakeStore
	t               *testing.T
	holder, standby *Table
	stop            func()
}

func inSite(t *testing.T, level state.Level, test func(*site), settings ...state.Op) {
	synctest.Test(t, func(t *testing.T) {
		s := &site{t: t, stop: func() {}}
		s.fakeStore, _ = newFakeStore(t, append(settings, state.SetLevel{Level: level})...)
		s.restartStandby()
		s.takeOver()
		defer func() { s.stop() }()
		test(s)
	})
}

func (s *site) restartStandby() {
	v := s.machine.View()
	s.standby = New(slog.New(slog.DiscardHandler), s.propose, v.Service(""))
	s.standby.Configure(v, v.Service(""))
}

// takeOver lets the holder die with all that it has not saved.
func (s *site) takeOver() {
	s.fail(errors.New("dead"))
	s.stop()
	s.fail(nil)
	s.holder = s.standby
	s.restartStandby()
	ctx, cancel := context.WithCancel(s.t.Context())
	go s.holder.Run(ctx)
	synctest.Wait()
	s.stop = func() { cancel(); synctest.Wait() }
}

func (s *site) proposals() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.batches)
}

func (s *site) sleep(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// change commits without a flush of the holder, as another node does.
func (s *site) change(ops ...state.Op) {
	s.t.Helper()
	if r, _ := s.propose(s.t.Context(), state.Command{Time: present(), Ops: ops}); r.Err != nil {
		s.t.Fatal(r.Err)
	}
	for _, at := range []*Table{s.holder, s.standby} {
		at.Configure(s.machine.View(), s.machine.View().Service(""))
	}
}

// visit returns the server that a client had, and gives it server 1 if it had none. It waits as long
// as a new client may take to be replicated.
func (s *site) visit(client int) int {
	had, _ := s.holder.Record(clientN(client), present())
	if had == state.None {
		s.holder.SetServer(clientN(client), 1, ByTurn, present())
	}
	s.sleep(batchPause + batchGather)
	return had
}

// wantServers compares the servers of the clients from 0 on.
func (s *site) wantServers(at *Table, want ...int) {
	s.t.Helper()
	var got []int
	for i := range want {
		got = append(got, at.ServerOf(clientN(i), present()))
	}
	if !slices.Equal(got, want) {
		s.t.Errorf("got servers %v, want %v", got, want)
	}
}

func TestReturningClientsCostAProposalAMinute(t *testing.T) {
	for _, tracking := range []int{0, 3600} {
		inSite(t, 6, func(s *site) {
			for i := range 1800 {
				s.visit(i % 20)
				s.sleep(time.Second - batchPause - batchGather)
			}
			if n := s.proposals() - 20; n < 28 || n > 30 || size(s.holder) != 0 {
				s.t.Errorf("%d proposals in 30 minutes and a backlog of %d, want about 30 and none", n, size(s.holder))
			}
		}, set(state.OptTracking, tracking))
	}
}

func TestServersAreReplicatedAtOnceWhileVisitsAreDeferred(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.visit(0)
		for client, want := range [][]int{{2, state.None}, {2, 2}} {
			s.sleep(5 * time.Second)
			s.visit(0)
			s.holder.SetServer(clientN(client), 2, ByTurn, present())
			s.sleep(batchGather)
			s.wantServers(s.standby, want...)
		}
	})
}

func TestADeferredVisitIsListedAndSaved(t *testing.T) {
	for name, save := range map[string]func(*site){
		"flush":  func(s *site) { s.holder.Flush(s.t.Context()) },
		"stop":   func(s *site) { s.stop() },
		"minute": func(s *site) { s.sleep(time.Minute) },
		"retry": func(s *site) {
			s.fail(errors.New("no leader"))
			s.sleep(70 * time.Second)
			s.fail(nil)
			s.sleep(batchRetry)
		},
	} {
		inSite(t, 6, func(s *site) {
			s.visit(0)
			s.sleep(5 * time.Second)
			used := present()
			s.visit(0)
			c, _ := s.holder.Find(clientN(0), present())
			if all := slices.Collect(s.holder.All(present())); c.Used != used || c.Connects != 2 || all[0] != c || s.proposals() != 1 {
				s.t.Errorf("found %v, listed %v after %d proposals; want a use at %d after one", c, all, s.proposals(), used)
			}
			save(s)
			if e, _ := s.entry(clientN(0)); e.Used != used/1000*1000 {
				s.t.Errorf("%s: the table has %d, want %d", name, e.Used, used)
			}
		})
	}
}

func TestDeferredVisitsAreBounded(t *testing.T) {
	inSite(t, 6, func(s *site) {
		for _, want := range []int64{0, deferredMax} {
			for i := range deferredMax + 1 {
				s.holder.Record(clientN(i), present())
			}
			waited := s.holder.deferred.Load()
			if s.sleep(2 * time.Second); waited != want || s.holder.deferred.Load() != 0 {
				s.t.Errorf("%d visits waited and %d still do, want %d and none", waited, s.holder.deferred.Load(), want)
			}
		}
	}, set(state.OptClientsMax, 100_000))
}

// The model knows each client's last visit. Level 5 is a cluster with a node of 1.3.0.
func TestNoClientExpiresEarly(t *testing.T) {
	for seed := range uint64(60) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			level, crashes := state.Level(min(5+seed%5, 6)), seed%3 > 0
			inSite(t, level, func(s *site) { s.judgeExpiry(rand.New(rand.NewPCG(seed, 0)), crashes) })
		})
	}
}

func (s *site) judgeExpiry(r *rand.Rand, crashes bool) {
	var tracking int
	var horizon, late state.Time
	if crashes {
		late = s.machine.View().MaxVisitLag()
	}
	seen := map[int]state.Time{}
	for step := range 400 {
		switch n := r.IntN(20); {
		case n == 0:
			tracking = []int{0, 3, 10, 60, 400, 3600}[r.IntN(6)]
			s.change(set(state.OptTracking, tracking))
		case n == 1:
			s.restartStandby()
		case n < 4 && crashes:
			s.takeOver()
		case n < 12:
			seen[n%3] = present()
			s.visit(n % 3)
		default:
			s.sleep(time.Duration(r.Int64N(int64(time.Second) << r.IntN(12))))
			s.change() // lets the state expire clients
		}
		if tracking > 0 {
			horizon = max(horizon, present()-state.Time(tracking)*1000)
		}
		for client, used := range seen {
			known := s.holder.ServerOf(clientN(client), present()) == 1
			if !known && used >= horizon+useResolution || known && used+late < horizon-useResolution {
				s.t.Fatalf("step %d, tracking %d: known is %t for a client seen %d ms after the horizon", step, tracking, known, used-horizon)
			}
		}
	}
}

func TestAVisitThatWasLostKeepsTheServerInTheTable(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.visit(0)
		s.visit(1)
		s.sleep(14 * time.Second)
		s.visit(0)
		s.takeOver()
		s.sleep(59 * time.Second)
		s.change()
		if had := s.visit(0); had != 1 {
			s.t.Errorf("got server %d, want 1", had)
		}
		s.sleep(3 * time.Second) // a quarter more than the tracking time has passed
		s.wantServers(s.holder, 1, state.None)
	}, set(state.OptTracking, 60))
}

func TestAFullTableForgetsInactiveClientsFirst(t *testing.T) {
	for _, crash := range []bool{false, true} {
		inSite(t, 6, func(s *site) {
			for _, client := range []int{0, 1, 2, 3, 0} {
				s.visit(client)
				s.sleep(5 * time.Second)
			}
			if crash {
				s.takeOver()
			}
			s.visit(4)
			s.wantServers(s.standby, 1, state.None, 1, 1, 1)
		}, set(state.OptClientsMax, 4))
	}
}

func TestACrowdEvictsNoClientWhoseVisitIsDeferred(t *testing.T) {
	inSite(t, 6, func(s *site) {
		for _, client := range []int{0, 1, 2, 1, 0} {
			s.visit(client)
			s.sleep(5 * time.Second)
		}
		for i := range 7 {
			s.holder.SetServer(clientN(10+i), 1, ByTurn, present())
		}
		s.sleep(time.Second)
		s.wantServers(s.standby, 1, state.None, state.None)
	}, set(state.OptClientsMax, 8))
}

func TestADeferredVisitDoesNotUndoARebalance(t *testing.T) {
	inSite(t, 6, func(s *site) {
		for _, client := range []int{0, 1, 0, 1} {
			s.visit(client)
			s.sleep(5 * time.Second)
		}
		s.change(state.Rebalance{Shares: []int{0, 1, 1}})
		s.wantServers(s.holder, 1, 2)
		s.sleep(time.Minute)
		s.wantServers(s.standby, 1, 2)
	})
}

func TestNothingIsDeferredBesideAnOlderNode(t *testing.T) {
	inSite(t, 5, func(s *site) {
		for range 3 {
			s.visit(0)
			s.sleep(2 * time.Second)
		}
		if s.proposals() != 3 {
			s.t.Errorf("%d proposals, want 3", s.proposals())
		}
	}, roundRobin(true))
}
