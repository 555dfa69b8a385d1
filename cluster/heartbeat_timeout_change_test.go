package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"pen/cluster/internal/storage"
)

// setHeartbeat is a reload of one node.
func (c *testCluster) setHeartbeat(i int, hb time.Duration) {
	c.t.Helper()
	must(c.t, c.nodes[i].SetHeartbeatTimeout(hb))
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	if leader := c.nodes[i].AwaitHeartbeatTimeout(ctx); leader != "" {
		c.t.Fatalf("%s has not confirmed %v of node %d", leader, hb, i)
	}
}

// TestTimeoutChangesWhileNodesRun: in whatever order the nodes are reloaded, the holder keeps its
// lease, and the lease is as long as the new timeout says when all have it.
func TestTimeoutChangesWhileNodesRun(t *testing.T) {
	for _, to := range []time.Duration{100 * ms, time.Second} {
		for _, order := range [][]int{{0, 1, 2}, {1, 0, 2}, {2, 1, 0}} { // counted from the holder on
			t.Run(fmt.Sprint(to, order), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := newTestCluster(t, 3)
					for i := range 3 {
						c.start(i)
					}
					await(t, "three voters", 10*time.Second, c.members(3))
					h := c.holder()
					term := c.nodes[h].Lease().Term
					var longest time.Duration
					stays := func(most time.Duration) {
						t.Helper()
						longest = 0
						for start := time.Now(); time.Since(start) < most; time.Sleep(ms) {
							l := c.nodes[h].Lease()
							if !l.Valid || l.Term != term {
								t.Fatalf("the lease of term %d is lost: %+v", term, l)
							}
							longest = max(longest, time.Until(l.Until))
						}
					}
					stays(time.Second)
					for _, i := range order {
						c.setHeartbeat((h+i)%3, to)
						stays(2 * time.Second)
					}
					if longest > to/2 || longest < to/4 {
						t.Errorf("a lease of %v with a timeout of %v", longest, to)
					}
					for i, n := range c.nodes {
						for _, m := range n.Status().Members {
							if m.Heartbeat != to {
								t.Errorf("node %d says that %s has %v", i, m.Name, m.Heartbeat)
							}
						}
					}
					c.kill(h)
					gone := time.Now()
					next := c.holder()
					if took := time.Since(gone); took > to+50*ms {
						t.Errorf("another lease after %v", took)
					}
					c.propose(next, 1)
				})
			})
		}
	}
}

// TestDiskRemembersTheLongestTimeout: what the next start is silent for, whenever the process dies.
func TestDiskRemembersTheLongestTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 1)
		c.start(0)
		c.holder()
		onDisk := func() time.Duration {
			return c.editMeta(0, func(*storage.NodeMeta) {}).Heartbeat
		}
		again := func(hb, want time.Duration, what string) {
			t.Helper()
			c.kill(0)
			if got := onDisk(); got != want {
				t.Errorf("%s: the disk has %v, want %v", what, got, want)
			}
			c.hb = hb
			c.start(0)
		}
		c.setHeartbeat(0, time.Second)
		c.setHeartbeat(0, 100*ms)
		again(100*ms, time.Second, "longer and then shorter")
		if n := c.nodes[0]; n.timeout.startupSilence != time.Second || n.HeartbeatTimeout() != 100*ms {
			t.Errorf("silent for %v, with a timeout of %v", n.timeout.startupSilence, n.HeartbeatTimeout())
		}
		time.Sleep(900 * ms)
		again(100*ms, time.Second, "ended within its silence")
		time.Sleep(1100 * ms)
		again(100*ms, 100*ms, "ended after it")

		if err := c.nodes[0].SetHeartbeatTimeout(10 * ms); err == nil || c.nodes[0].HeartbeatTimeout() != 100*ms {
			t.Errorf("10 ms: %v, it has %v", err, c.nodes[0].HeartbeatTimeout())
		}
	})
}

// TestNewLifeOfRaftKeepsTimeout: what was told of the timeout outlives raft's life.
func TestNewLifeOfRaftKeepsTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		for i := range 3 {
			c.start(i)
		}
		await(t, "three voters", 10*time.Second, c.members(3))
		h := c.holder()
		i := (h + 1) % 3
		c.setHeartbeat(i, 500*ms)
		c.setHeartbeat(i, 100*ms)
		before := c.nodes[i].core.Load()
		c.nodes[i].restartRaft.Send()
		await(t, "another life of raft", 10*time.Second, func() bool { return c.nodes[i].core.Load() != before })
		e := c.nodes[i].core.Load().elector
		if got := e.Timing(); got.Heartbeat != 100*ms || got.Change < 3 || got.Raft != 100*ms {
			t.Errorf("it says %+v", got)
		}
		await(t, "a confirmation", 5*time.Second, func() bool { return e.KnowsTimeout(c.nodes[h].ID()) })
		await(t, "three voters again", 10*time.Second, c.members(3))
		if !slices.ContainsFunc(c.nodes[h].Status().Members, func(m MemberStatus) bool { return m.Heartbeat == 100*ms }) {
			t.Error("the leader does not know the timeout")
		}
	})
}
