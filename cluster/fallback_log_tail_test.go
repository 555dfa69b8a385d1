package cluster

import (
	"reflect"
	"testing"
	"time"

	"pen/internal/base/wait"
	"pen/state"
	"pen/test/lib/racedetector"
)

// The leader of a later term may die before any entry of that term has arrived.
func TestTailIncludesEarlierTerms(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		h := c.form()
		time.Sleep(time.Second)
		follower := c.nodes[1-h].core.Load()
		before, term := follower.raft.LastIndex(), follower.raft.CurrentTerm()
		c.propose(h, 1)
		for led, want := range map[uint64]int{term - 1: 0, term: 1, term + 1: 1} {
			if got := len(follower.readTail(before, led).commands); got != want {
				t.Errorf("with a leader of term %d, the tail has %d commands of term %d, want %d", led, got, term, want)
			}
		}
	})
}

// A node with anycast addresses serves without fallback. Among five voters, an entry on one
// follower's disk may yet be discarded.
func TestOnlyAPairAppliesItsTail(t *testing.T) {
	for _, voters := range []int{2, 5} {
		racedetector.BubbleOrSkip(t, func(t *testing.T) {
			c := newTestCluster(t, voters)
			h := c.form()
			_, err := c.nodes[h].Propose(t.Context(), state.Command{Ops: []state.Op{state.SetSeed{Seed: []byte("settings")}}})
			must(t, err)
			time.Sleep(time.Second)
			survivor := c.nodes[(h+voters-1)%voters]
			c.propose(h, 1)
			for i := range voters - 1 {
				c.kill((h + i) % voters)
			}
			time.Sleep(5 * time.Second)
			want := 1
			if voters > 2 { // the commit index may have come with the entry
				want = len(survivor.replica.fsm.machine.View().ACL[0].Entries)
			}
			if got := len(entries(survivor)); got != want {
				t.Errorf("the last of %d voters has %d entries, want %d", voters, got, want)
			}
		})
	}
}

func TestTheTailHasTheUnappliedCommandsInOrder(t *testing.T) {
	withPair(t, func(t *testing.T, c *testCluster, leader, follower int) {
		core := c.nodes[follower].core.Load()
		c.propose(leader, 0)
		applied := core.raft.LastIndex()
		c.propose(leader, 1)
		c.propose(leader, 2)
		// A command without a request id would take effect twice while raft applies the tail.
		unnamed, err := permit(3).Append(nil)
		must(t, err)
		must(t, c.nodes[leader].core.Load().raft.Apply(unnamed, 0).Error())
		var got []state.Op
		for _, command := range core.readTail(applied, core.raft.CurrentTerm()).commands {
			got = append(got, command.Ops[len(command.Ops)-1])
		}
		if want := append(permit(1).Ops, permit(2).Ops...); !reflect.DeepEqual(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	})
}

// Each time, the leader dies before it learns that the follower has stored its last change.
func TestASurvivorServesByItsTailUntilItIsCommitted(t *testing.T) {
	withSickDisks(t, 2, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
		survivor := c.nodes[1-leader]
		c.proposeFirstSettings(survivor)
		for want := 1; want <= 2; want++ {
			disks[1-leader].stall()
			go c.nodes[leader].Propose(t.Context(), permit(want))
			time.Sleep(10 * ms)
			c.kill(leader)
			changed := survivor.Watch()
			disks[1-leader].heal()
			time.Sleep(time.Second)
			if got := len(entries(survivor)); got != want || !wait.IsClosed(changed) {
				t.Fatalf("got %d entries, want %d; the watchers know: %t", got, want, wait.IsClosed(changed))
			}
			c.start(leader)
			time.Sleep(2 * time.Second)
			if got := len(entries(survivor)); got != want || survivor.Status().Provisional {
				t.Errorf("with a quorum: got %d entries, want %d; provisional: %t", got, want, survivor.Status().Provisional)
			}
			must(t, survivor.Transfer(t.Context(), c.nodes[leader].ID()))
			time.Sleep(time.Second)
		}
	})
}

// The other two voters may elect a leader that lacks the entry.
func TestOneOfThreeVotersDoesNotServeByItsTail(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, leader int) {
		last := (leader + 1) % 3
		c.proposeFirstSettings(c.nodes[last])
		c.kill((leader + 2) % 3)
		disks[last].stall()
		go c.nodes[leader].Propose(t.Context(), permit(1))
		time.Sleep(10 * ms)
		c.kill(leader)
		disks[last].heal()
		time.Sleep(2 * time.Second)
		if got := len(entries(c.nodes[last])); got != 0 {
			t.Errorf("got %d entries, want 0", got)
		}
	})
}
