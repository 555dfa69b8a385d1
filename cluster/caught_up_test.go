package cluster

import (
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/state"
	"pen/test/lib/racedetector"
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

// Raft counts an entry as applied while the state machine has yet to get it.
func TestAFollowerHasCaughtUpWhenItsStateHasEveryCommand(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, _ int) {
		core := c.nodes[leader].core.Load()
		c.propose(leader, 1)
		command := core.raft.LastIndex()
		must(t, core.raft.Barrier(0).Error())
		barrier := command + 1
		compacted := &raftCore{raft: core.raft, logs: raft.NewInmemStore()}
		for _, tt := range []struct {
			name            string
			core            *raftCore
			applied, target uint64
			want            bool
		}{
			{"the command is applied", core, command, command, true},
			{"only a barrier follows it", core, command, barrier, true},
			{"the command is still queued", core, command - 1, barrier, false},
			{"an entry has not arrived", core, command, barrier + 1, false},
			{"the barrier is in a snapshot", compacted, command, barrier, true},
		} {
			r := newReplica(nil)
			r.fsm.applied.Store(tt.applied)
			if got := r.hasApplied(tt.core, tt.target); got != tt.want {
				t.Errorf("%s: got %t, want %t", tt.name, got, tt.want)
			}
		}
	})
}

// In an idle cluster, no command follows the entries with which a term begins.
func TestAFollowerCatchesUpWithoutAnotherCommand(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		core := c.nodes[follower].core.Load()
		r := newReplica(nil)
		r.fsm.applied.Store(core.raft.LastIndex())
		r.onLeaderApplied(core.raft.LastIndex() + 1)
		go r.awaitCaughtUp(t.Context(), core)
		time.Sleep(ms)
		must(t, c.nodes[leader].core.Load().raft.Barrier(0).Error())
		await(t, "catching up", 2*time.Second, r.isCaughtUp)
	})
}
