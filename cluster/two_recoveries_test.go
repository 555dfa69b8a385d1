package cluster

import (
	"testing"
	"time"

	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/test/lib/racedetector"
)

// TestTwoRecoveries recovers two nodes that do not hear each other. They have the
// same count of generations and logs that differ: they must not become one.
func TestTwoRecoveries(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		for i := range 3 {
			c.kill(i)
		}
		for i := range 2 {
			c.editMeta(i, func(n *storage.NodeMeta) {
				n.Generation, n.RecoverPending = transport.NextGeneration(n.Generation), true
			})
			c.start(i)
			await(t, "who was recovered to hold", 10*time.Second, func() bool { return c.nodes[i].Lease().Valid })
			c.propose(i, i+1)
			if i == 0 {
				c.kill(0)
			}
		}
		c.start(0)
		await(t, "one of the two to be left behind", 10*time.Second, func() bool {
			return c.nodes[0].generation.staleReason() != "" || c.nodes[1].generation.staleReason() != ""
		})
		loser, winner := c.nodes[0], c.nodes[1]
		if winner.generation.staleReason() != "" {
			loser, winner = winner, loser
		}
		await(t, "the other one to hold", 10*time.Second, func() bool { return winner.Lease().Valid })
		for start := time.Now(); time.Since(start) < 5*c.hb; time.Sleep(ms) {
			if loser.Lease().Valid {
				t.Fatal("who was left behind has a lease")
			}
		}
		if s := winner.Status(); winner.generation.staleReason() != "" || s.Voters != 1 || s.Generation != 2 || len(entries(winner)) != 1 {
			t.Errorf("who counts: %q, %d voters, generation %d, %d rules", winner.generation.staleReason(), s.Voters, s.Generation, len(entries(winner)))
		}
	})
}
