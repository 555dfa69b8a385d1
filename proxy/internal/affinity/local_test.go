package affinity

import (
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
		for range 60 {
			s.visit(0)
			s.sleep(10 * time.Second)
		}
		if now := s.machine.View().Time; now < until || s.proposals() != 4 {
			s.t.Errorf("the time is %d after %d proposals, want %d at least after 4", now, s.proposals(), until)
		}
	}, roundRobin(true))
}
