package cluster

import (
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
	"pen/test/racedetector"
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

func TestTheTenuresOfAnOlderVersionAreInferred(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := transport.Hello{Node: ID{1}}, transport.Hello{Node: ID{2}}
		heldFor := func(d time.Duration) *holderStatusJSON {
			return &holderStatusJSON{Holding: true, SinceMS: d.Milliseconds()}
		}
		crash := &leadership{Term: 3, Reason: election.ChangeGuard}
		var l moveLog
		l.receive(a, nodeReport{Holder: heldFor(time.Hour), Leased: true, Leadership: &leadership{Term: 2}}, nil)
		time.Sleep(time.Minute)
		l.receive(b, nodeReport{Leased: true, Leadership: crash}, nil)
		l.receive(b, nodeReport{Holder: heldFor(time.Second), Leadership: crash}, nil)
		l.receive(b, nodeReport{Holder: heldFor(time.Second), Leased: true, Leadership: crash}, []byte("[]"))
		if got := l.record.Moves(); got != nil {
			t.Fatalf("without the addresses, without a lease, or from a newer version: got %+v, want no move", got)
		}
		l.receive(b, nodeReport{Holder: heldFor(time.Second), Leased: true, Leadership: crash}, nil)
		first := time.Now().Add(-time.Second)
		time.Sleep(time.Minute)
		l.receive(a, nodeReport{Holder: heldFor(time.Second), Fallback: &fallbackStatusJSON{Term: 3}}, nil)
		want := []Move{
			{From: a.Node.String(), To: b.Node.String(), At: first, Term: 3, Reason: election.ChangeGuard, Cause: causeEnded},
			{From: b.Node.String(), To: a.Node.String(), At: first.Add(time.Minute), Term: 3, Reason: election.ChangeFallback},
		}
		if got := l.record.Moves(); !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
