package affinity

import (
	"slices"
	"testing"
	"time"

	"pen/state"
)

func roundRobin(on bool) state.Op {
	return state.Set{Option: state.OptRoundRobin, Value: state.Bool(on)}
}

func TestRoundRobinKeepsItsClientsWithoutAProposal(t *testing.T) {
	inSite(t, 6, func(s *site) {
		for _, client := range []int{0, 1, 0, 2} {
			s.visit(client)
			s.sleep(2 * time.Second)
		}
		s.wantServers(s.holder, 1, state.None, 1)
		if n, _ := s.holder.LocalLen(); n != 2 {
			s.t.Errorf("%d clients, want 2", n)
		}
		s.sleep(57 * time.Second)
		s.wantServers(s.holder, state.None, state.None, 1)
		if s.stop(); len(s.at) != 0 {
			s.t.Errorf("%d proposals, want none", len(s.at))
		}
	}, roundRobin(true), set(state.OptClientsMax, 2), set(state.OptTracking, 60))
}

func TestClientsAreReplicatedAsSoonAsASelectionReadsThem(t *testing.T) {
	for _, ops := range [][]state.Op{
		{roundRobin(false)},
		{state.AddService{Service: "tls"}, state.Set{Service: "tls", Option: state.OptFollow, Value: state.Text(state.DefaultService)}},
	} {
		inSite(t, 6, func(s *site) {
			s.visit(0)
			s.change(roundRobin(true))
			s.visit(0)
			s.visit(1)
			s.holder.SetServer(clientN(0), 2, ByTurn, present())
			s.change(ops...)
			s.wantServers(s.holder, 2, 1)
			s.visit(2)
			s.wantServers(s.standby, 2, 1, 1)
			if c, _ := s.holder.Find(clientN(0), present()); c.Connects != 2 {
				s.t.Errorf("%d connections, want 2", c.Connects)
			}
		})
	}
}

func TestRoundRobinSavesTheTimeWhileAServerIsTakenOut(t *testing.T) {
	inSite(t, 6, func(s *site) {
		until := present() + 150_000
		s.change(state.SetServer{Index: 1, Fields: state.FieldOutUntil, Server: state.Server{OutUntil: until}})
		for range 16 {
			s.visit(0)
			s.sleep(10 * time.Second)
		}
		if now := s.machine.View().Time; now < until || s.proposals() != 3 {
			s.t.Errorf("the time is %d after %d proposals, want %d at least after 3", now, s.proposals(), until)
		}
	}, roundRobin(true))
}

func TestRoundRobinKeepsTheTimeCurrentForARestartedNode(t *testing.T) {
	inSite(t, 6, func(s *site) {
		for range 60 {
			s.sleep(10 * time.Second)
			s.visit(0)
		}
		if lag := present() - s.machine.View().Time; lag > 60_000 || s.proposals() != 10 {
			s.t.Errorf("the time lags by %d ms after %d proposals, want a minute at most after 10", lag, s.proposals())
		}
	}, roundRobin(true))
}

func TestOldClientsOfAFormerHolderEvictNobody(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.standby.Record(clientN(2), present())
		s.standby.Flush(s.t.Context())
		s.sleep(time.Hour)
		s.change(roundRobin(false))
		s.visit(0)
		s.visit(1)
		s.standby.Flush(s.t.Context())
		s.wantServers(s.holder, 1, 1)
	}, roundRobin(true), set(state.OptClientsMax, 2))
}

// burst lets so many new clients arrive at once, and waits for the batch that takes them.
func (s *site) burst(first, clients int) {
	for i := range clients {
		s.holder.Record(clientN(first+i), present())
	}
	s.sleep(batchPause + batchGather)
}

func (s *site) wantMerged(want int) {
	s.t.Helper()
	if n := s.holder.config.Load().table.Len(); n != want {
		s.t.Errorf("%d clients have a slot, want %d", n, want)
	}
}

func TestOnlyABusyLocalTableDelaysItsBatches(t *testing.T) {
	for _, c := range []struct{ first, next, merged int }{
		{localBusy - 1, 1, localBusy},
		{localBusy, 1, localBusy},
		{localBusy, batchMax - 1, localBusy},
		{localBusy, batchMax, localBusy + batchMax},
		{batchMax + 1, 1, batchMax + 2},
	} {
		inSite(t, 6, func(s *site) {
			s.burst(0, c.first)
			s.burst(c.first, c.next)
			s.wantMerged(c.merged)
			s.sleep(localPause)
			s.wantMerged(c.first + c.next)
		}, roundRobin(true), set(state.OptClientsMax, 2*batchMax))
	}
}

func TestAReaderSeesNoDelayOfALocalTable(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.burst(100, localBusy)
		s.visit(0)
		s.wantServers(s.holder, 1)
		if n, _ := s.holder.LocalLen(); n != localBusy+1 {
			s.t.Errorf("%d clients, want %d", n, localBusy+1)
		}
		s.visit(1)
		if all := slices.Collect(s.holder.All(present())); all[len(all)-1].Slot != localBusy+1 {
			s.t.Errorf("got %+v, want the last client in slot %d", all, localBusy+1)
		}
	}, roundRobin(true))
}

func TestAReaderOfALocalTableWaitsForNoProposal(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.sleep(2 * deferredDelay)
		s.mu.Lock()
		s.took = time.Hour
		s.mu.Unlock()
		for client := range 2 { // the first one makes Run save the time
			s.visit(client)
			began := time.Now()
			if n, _ := s.holder.LocalLen(); n != client+1 || time.Since(began) != 0 {
				s.t.Errorf("got %d clients after %v, want %d at once", n, time.Since(began), client+1)
			}
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.under != 1 {
			s.t.Errorf("got %d proposals under way, want 1", s.under)
		}
	}, roundRobin(true))
}

func TestAClientThatExpiresOnlyInTheDelayedTableKeepsItsCounts(t *testing.T) {
	inSite(t, 6, func(s *site) {
		const visits = 8
		for round := range visits {
			for i := range localBusy { // in changing order, so that a removed client would get another slot
				s.holder.Record(clientN((round+i)%localBusy), present())
			}
			s.sleep(2 * time.Second)
		}
		for i := range localBusy {
			if c, _ := s.holder.Find(clientN(i), present()); c.Connects != visits {
				s.t.Errorf("got %+v, want %d connects", c, visits)
			}
		}
	}, roundRobin(true), set(state.OptTracking, 4))
}

func TestReplicationIsNeverDelayedAsALocalTableIs(t *testing.T) {
	for _, wasLocal := range []bool{true, false} {
		inSite(t, 6, func(s *site) {
			s.burst(100, localBusy)
			if wasLocal {
				s.change(roundRobin(false))
			}
			s.visit(0)
			s.wantServers(s.standby, 1)
		}, roundRobin(wasLocal))
	}
}

func TestAClientThatWaitsForALocalBatchKeepsItsCountsAndTime(t *testing.T) {
	inSite(t, 6, func(s *site) {
		s.burst(0, localBusy)
		var last state.Time
		for range 3 {
			s.sleep(time.Second)
			last = present()
			for range 2 {
				_, slot := s.holder.Record(clientN(0), last)
				s.holder.CountTraffic(clientN(0), slot, 10, 1)
			}
		}
		for _, when := range []string{"before", "after"} {
			if c, _ := s.holder.Find(clientN(0), present()); c.Connects != 7 || c.Sent != 60 || c.Received != 6 || c.Used/1000 != last/1000 {
				s.t.Errorf("%s the batch: got %+v, want 7 connects, 60 and 6 bytes, and the time %d", when, c, last)
			}
			s.sleep(localPause)
		}
	}, roundRobin(true))
}
