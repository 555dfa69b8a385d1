package cluster

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestElectionsEndOnSlowDisks(t *testing.T) {
	const s = time.Second
	for _, syncs := range [][]time.Duration{{200 * ms, 200 * ms, 200 * ms}, {s, s, s}, {0, s, s}, {s, s}, {s, s, s, s, s}} {
		t.Run(fmt.Sprint(syncs), func(t *testing.T) {
			longIf(t, len(syncs) > 3)
			withSickDisks(t, len(syncs), func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
				elects := func(after string) {
					t.Helper()
					took := await(t, "a holder after "+after, 2*s+25*slices.Max(syncs), func() bool {
						holder = slices.IndexFunc(c.nodes, func(n *testNode) bool { return n != nil && n.Lease().Valid && n.Lease().CaughtUp })
						return holder >= 0
					})
					t.Logf("%s: term %d after %v", after, c.nodes[holder].Lease().Term, took)
				}
				for i := range syncs {
					c.kill(i)
				}
				for i, sync := range syncs {
					disks[i].slow(sync)
					c.start(i)
				}
				elects("the start")
				time.Sleep(3 * s)
				c.propose((holder+1)%len(syncs), 1)
				must(t, c.nodes[holder].Transfer(t.Context(), ""))
				elects("a transfer")
				if len(syncs) > 2 {
					disks[holder].heal()
					c.kill(holder)
					elects("a death")
				}
			})
		})
	}
}

// No other node stands while one campaigns, so a lost campaign must not run to its limit.
func TestACampaignEndsWhenItIsLost(t *testing.T) {
	withSickDisks(t, 3, func(t *testing.T, c *testCluster, disks []sickDisk, holder int) {
		candidate := (holder + 1) % 3
		disks[candidate].slow(time.Second)
		c.propose(holder, 1)
		time.Sleep(500 * ms)
		disks[candidate].slow(0)
		time.Sleep(time.Second)
		c.kill((holder + 2) % 3)
		// Waiting for its end would let raft's own timer begin a pre-vote, during which no election starts.
		c.nodes[holder].stop()
		time.Sleep(50 * ms)

		core := c.nodes[candidate].Transfers.core.Load()
		term := core.raft.CurrentTerm()
		core.elector.StartElection()
		await(t, "a candidacy", time.Second, func() bool { return core.raft.CurrentTerm() > term })
		await(t, "the end of the campaign", time.Second, func() bool { return !core.elector.AnyCampaigns() })
		if limit := core.elector.DiskDelay(); limit < 5*time.Second {
			t.Errorf("the campaign's limit is %v, want five slow syncs", limit)
		}
	})
}
