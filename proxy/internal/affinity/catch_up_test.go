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

func TestBacklogThatOverflowsTheTableKeepsItsLatestClients(t *testing.T) {
	const regulars, tableSize = 3, 10
	for name, c := range map[string]struct {
		strangersLast int // how many new clients come after the regular ones
		want          []int
	}{
		"the regular clients were the last":   {0, []int{1, 2, 1}},
		"they just fit":                       {tableSize - regulars, []int{1, 2, 1}},
		"the least recently seen one is lost": {tableSize - regulars + 1, []int{state.None, 2, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			inSite(t, state.BaseLevel, func(s *site) {
				s.visitAll(0, regulars)
				s.fail(errors.New("no quorum"))
				s.visitAll(100, 3*tableSize)
				s.sleep(time.Second)
				s.holder.SetServer(clientN(1), 2, ByTurn, present())
				s.visitAll(0, regulars)
				s.visitAll(200, c.strangersLast)
				s.fail(nil)
				s.sleep(time.Second)
				s.wantServers(s.standby, c.want...)
			}, set(state.OptClientsMax, tableSize))
		})
	}
}

// A node with a stuck disk repeats a batch that the other nodes have applied.
func TestBatchThatOverflowsTheTableCanBeAppliedTwice(t *testing.T) {
	const tableSize = 3
	inSite(t, state.BaseLevel, func(s *site) {
		s.fail(errors.New("no quorum"))
		s.visitAll(100, tableSize)
		s.visitAll(0, tableSize)
		_, visits := s.holder.collect(present())
		s.mu.Lock()
		s.machine.Apply(state.Command{Time: present(), Ops: []state.Op{state.Visits{Service: s.holder.id, Clients: visits}}})
		s.mu.Unlock()
		s.fail(nil)
		s.sleep(time.Second)
		s.wantServers(s.standby, 1, 1, 1)
	}, set(state.OptClientsMax, tableSize))
}

func TestOverflowingBacklogLeavesTheSuccessorsChoice(t *testing.T) {
	inSite(t, state.BaseLevel, func(s *site) {
		s.fail(errors.New("cut off"))
		s.visitAll(0, 2)
		s.sleep(time.Second)
		s.mu.Lock()
		for _, client := range []int{100, 101, 102, 0} {
			choice := state.Visits{Service: s.holder.id, Clients: []state.Visit{{Client: clientN(client), Server: 2}}}
			s.machine.Apply(state.Command{Time: present(), Ops: []state.Op{choice}})
		}
		s.mu.Unlock()
		s.fail(nil)
		s.sleep(time.Second)
		s.wantServers(s.standby, 2, 1)
	}, set(state.OptClientsMax, 3))
}

// visitAll lets n clients visit, in the order of their numbers.
func (s *site) visitAll(first, n int) {
	for i := range n {
		s.visit(first + i)
	}
}
