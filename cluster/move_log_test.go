package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pen/cluster/internal/election"
	"pen/test/lib/racedetector"
)

// takeAddresses lets the node that has the lease hold the addresses, and returns it.
func (c *testCluster) takeAddresses() int {
	i := c.holder()
	c.nodes[i].Self.SetHolderStatus(HolderStatus{Holding: true, Since: time.Now()})
	return i
}

// expectMoves checks the moves of every running node, when the reports have had time to arrive.
func (c *testCluster) expectMoves(want ...Move) {
	c.t.Helper()
	time.Sleep(2 * time.Second)
	same := func(a, b Move) bool {
		near := a.At.Sub(b.At).Abs() < time.Second
		a.At = b.At
		return near && a == b
	}
	for i, n := range c.nodes {
		if n == nil {
			continue
		}
		if got, _ := n.Moves(); !slices.EqualFunc(got, want, same) {
			c.t.Errorf("node %d: got %+v, want %+v", i, got, want)
		}
	}
}

func TestARestartedNodeLearnsTheMoves(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		old := c.takeAddresses()
		c.expectMoves()
		want := Move{From: c.nodes[old].ID(), Reason: election.ChangeDead, Cause: causeEnded}
		c.kill(old)
		next := c.nodes[c.takeAddresses()]
		want.To = next.ID()
		want.At = time.Now()
		want.Term = next.Lease().Term
		time.Sleep(10 * time.Second)
		c.start(old)
		c.expectMoves(want)
	})
}

func TestALeaderThatNeverHeldIsNoMove(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		for i := range c.nodes {
			c.releaseOnRequest(i)
		}
		transfer := func(to int) {
			c.allEligible(c.holder())
			if err := c.nodes[to].Transfer(t.Context(), fmt.Sprint("lb", to)); err != nil {
				t.Fatal(err)
			}
		}
		first := c.takeAddresses()
		transfer((first + 1) % 3)
		c.nodes[first].Self.SetHolderStatus(HolderStatus{})
		c.expectMoves()
		transfer((first + 2) % 3)
		last := c.nodes[c.takeAddresses()]
		c.expectMoves(Move{
			From:   c.nodes[first].ID(),
			To:     last.ID(),
			At:     time.Now(),
			Term:   last.Lease().Term,
			Reason: election.ChangeTransfer,
			Cause:  causeCommand,
		})
	})
}

func TestAMoveHasTheFaultThatMadeTheHolderGiveWay(t *testing.T) {
	fit := Fitness{Capacity: Capacity{All: true}}
	failed := Fitness{Cause: TrackFailed, Text: "track 8008 fails"}
	leaving := Fitness{Text: "ending its last term"}
	for _, test := range []struct {
		name       string
		impairment Impairment
		fitnesses  []Fitness
		want       string
	}{
		{name: "check", fitnesses: []Fitness{failed, leaving, leaving}, want: causeCheck},
		{name: "check first seen while leaving", fitnesses: []Fitness{{Text: leaving.Text, Underlying: TrackFailed}, leaving}, want: causeCheck},
		{name: "check as an impairment", impairment: Impairment{Cause: TrackFailed}, fitnesses: []Fitness{leaving}, want: causeCheck},
		{name: "disk", fitnesses: []Fitness{{Cause: DiskFailed, Text: "no space left"}, leaving}, want: causeDisk},
		{name: "check has recovered", fitnesses: []Fitness{failed, fit, {Text: "no carrier"}, leaving}, want: causeOutdone},
	} {
		t.Run(test.name, func(t *testing.T) {
			racedetector.BubbleOrSkip(t, func(t *testing.T) {
				c, old := heldCluster(t)
				for i, n := range c.nodes {
					if i != old {
						n.Self.SetFitness(Fitness{Text: "not ready"}) // delays the transfer until the fault is hidden
					}
				}
				time.Sleep(time.Second)
				c.nodes[old].Self.SetImpairment(test.impairment)
				for _, f := range test.fitnesses {
					c.nodes[old].Self.SetFitness(f)
				}
				c.nodes[(old+1)%3].Self.SetFitness(fit)
				c.expectCause(old, test.want)
			})
		})
	}
}

func TestAMoveBeforeARestartIsPlannedWork(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c, old := heldCluster(t)
		if err := c.nodes[old].TransferBeforeRestart(t.Context()); err != nil {
			t.Fatal(err)
		}
		c.expectCause(old, causeStopped)
		if err := c.nodes[old].TransferIfPrepared(t.Context(), fmt.Sprint("lb", old)); err != nil {
			t.Fatal(err)
		}
		c.takeAddresses()
		time.Sleep(2 * time.Second)
		if err := c.nodes[old].TransferIfPrepared(t.Context(), ""); err != nil {
			t.Fatal(err)
		}
		c.expectCause(old, causeCommand)
	})
}

// heldCluster returns three eligible nodes, and the one that holds the addresses.
func heldCluster(t *testing.T) (c *testCluster, holder int) {
	c = newTestCluster(t, 3)
	c.form()
	for i := range c.nodes {
		c.releaseOnRequest(i)
	}
	c.allEligible(c.holder())
	return c, c.takeAddresses()
}

// expectCause lets the successor of node old take the addresses, and checks the cause of that move.
func (c *testCluster) expectCause(old int, want string) {
	c.t.Helper()
	time.Sleep(5 * time.Second)
	c.nodes[old].Self.SetHolderStatus(HolderStatus{})
	next := c.takeAddresses()
	time.Sleep(2 * time.Second)
	got, _ := c.nodes[next].Moves()
	if len(got) == 0 || got[len(got)-1].Cause != want {
		c.t.Errorf("got %+v, want a last move with the cause %q", got, want)
	}
}

func TestAStatusWithoutALeaseIsNoTenure(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		standby := c.nodes[(c.form()+1)%3]
		standby.Self.SetHolderStatus(HolderStatus{Holding: true, Since: time.Now()})
		if _, everHeld := standby.Moves(); everHeld {
			t.Error("got a holder, want none")
		}
	})
}

func TestATenureInFallbackBeginsWhenTheAddressesAreHeld(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		n := c.nodes[(c.form()+1)%3]
		want := time.Now()
		for range 2 {
			n.Self.SetHolderStatus(HolderStatus{Holding: true, Since: want.Add(-time.Second)})
			time.Sleep(20 * time.Millisecond)
		}
		n.Fallback.SetStatus(FallbackStatus{Since: want.Add(-time.Second), Term: 9})
		if got := n.moveLog.record.Last().Began; !got.Equal(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}
