package affinity

import (
	"errors"
	"testing"
	"time"

	"pen/state"
)

func TestReturningHolderLeavesTheServersOfItsSuccessor(t *testing.T) {
	for _, takeover := range []time.Duration{200 * time.Millisecond, time.Second, 3 * time.Second} {
		inSite(t, state.BaseLevel, func(s *site) {
			s.fail(errors.New("cut off"))
			s.visit(0)
			s.visit(1)
			s.sleep(takeover)
			s.fail(nil)
			s.change(state.Visits{Service: s.holder.id, Clients: []state.Visit{{Client: clientN(0), Server: 2}}})
			s.sleep(time.Second)
			s.wantServers(s.standby, 2, 1)
		})
	}
}

func TestRepeatedBatchLeavesAChoiceThatArrivesJustBeforeIt(t *testing.T) {
	inSite(t, state.BaseLevel, func(s *site) {
		s.took = 10 * time.Millisecond
		s.fail(errors.New("cut off"))
		s.visit(0)
		s.visit(1)
		s.sleep(time.Second)
		s.fail(nil)
		for before := s.proposals(); s.proposals() == before; {
			s.sleep(time.Millisecond)
		}
		// The holder's first proposal has passed, and its batch is under way.
		choice := state.Visits{Service: s.holder.id, Clients: []state.Visit{{Client: clientN(0), Server: 2}}}
		s.mu.Lock()
		s.machine.Apply(state.Command{Time: present(), Ops: []state.Op{choice}})
		s.mu.Unlock()
		s.sleep(time.Second)
		s.wantServers(s.standby, 2, 1)
	})
}

func TestRepeatedBatchMovesAKnownClientWithinTheSecondOfItsLastVisit(t *testing.T) {
	inSite(t, state.BaseLevel, func(s *site) {
		s.visit(0)
		s.fail(errors.New("no leader"))
		s.holder.SetServer(clientN(0), 2, ByTurn, present())
		s.visit(1)
		s.fail(nil)
		s.sleep(time.Second)
		s.wantServers(s.standby, 2, 1)
	})
}
