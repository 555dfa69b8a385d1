package cluster

import (
	"testing"
	"time"

	"pen/state"
	"pen/test/racedetector"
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
