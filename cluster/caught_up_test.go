package cluster

import (
	"testing"
	"time"

	"pen/state"
	"pen/test/racedetector"
)

// A restarted follower gets the leader's report before raft has told it what is committed, and the
// leader dies.
func TestALeadersReportAloneIsNoCatchingUp(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		h := c.form()
		time.Sleep(time.Second)
		leader := c.nodes[h]
		_, err := leader.Propose(t.Context(), state.Command{Ops: []state.Op{state.SetSeed{Seed: []byte("settings")}}})
		must(t, err)
		hello, report := leader.mux.Hello(), leader.reports.build()
		c.kill(1 - h)
		c.kill(h)

		n := c.start(1 - h)
		<-n.Joined()
		n.reports.receive(n.core.Load(), hello, report)
		time.Sleep(time.Second)
		if n.replica.isCaughtUp() {
			t.Error("it has caught up with nothing applied")
		}
		must(t, n.Fallback.LoadUncommitted())
		if got := string(n.View().Seed); got != "settings" {
			t.Errorf("it uses the seed %q, want the one on its disk", got)
		}
	})
}

// The leader's term began before the follower's snapshot.
func TestCatchingUpCoversTheLogAfterASnapshot(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		f := (c.form() + 1) % 3
		c.propose(f, 0)
		must(t, c.nodes[f].core.Load().raft.Snapshot().Error())
		c.propose(f, 1)
		c.kill(f)
		time.Sleep(5 * time.Second)
		n := c.start(f)
		await(t, "catching up", time.Minute, n.replica.isCaughtUp)
		if got := len(entries(n)); got != 2 {
			t.Errorf("it has caught up with %d entries, want 2", got)
		}
	})
}
