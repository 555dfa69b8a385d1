package cluster

import (
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// withPair runs a test in virtual time, on a settled cluster of two nodes.
func withPair(t *testing.T, test func(t *testing.T, c *testCluster, leader, follower int)) {
	withSickDisks(t, 2, func(t *testing.T, c *testCluster, _ []sickDisk, leader int) { test(t, c, leader, 1-leader) })
}

// withUncommittedTerm runs a test in virtual time, on a pair that has committed one change and
// restarted. The leader has a lease, but the logs take no write until the test calls resume.
func withUncommittedTerm(t *testing.T, test func(t *testing.T, c *testCluster, leader *testNode, resume func())) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.propose(c.form(), 1)
		c.kill(0)
		c.kill(1)
		resumed := make(chan struct{})
		resume := sync.OnceFunc(func() { close(resumed) })
		c.opened = func(_ int, n *Node) {
			n.store.Health.Inject = func(_, path string, do func() error) error {
				if strings.HasSuffix(path, ".wal") {
					<-resumed
				}
				return do()
			}
		}
		defer func() {
			resume()
			time.Sleep(time.Second) // raft never answers a barrier that is still queued when it stops
		}()
		c.start(0)
		c.start(1)
		test(t, c, c.nodes[c.holder()], resume)
	})
}

// cutBetween blocks the traffic between two nodes, and no other.
func (c *testCluster) cutBetween(a, b *testNode) {
	ends := []netip.Addr{a.cfg.Self.Addr(), b.cfg.Self.Addr()}
	c.lan.(*lan.Net).Partition(func(from, to netip.Addr) bool {
		return slices.Contains(ends, from) && slices.Contains(ends, to)
	})
}

// setPriority changes a node's priority on all nodes, as a reload does.
func (c *testCluster) setPriority(i, priority int) {
	c.t.Helper()
	c.peers = slices.Clone(c.peers)
	c.peers[i].Priority = priority
	for _, n := range c.nodes {
		must(c.t, n.SetPeers(c.peers, c.preempt))
	}
	time.Sleep(2 * reportInterval)
}

// sees returns what the node's status says about another.
func (n *testNode) sees(t *testing.T, other *testNode) MemberStatus {
	t.Helper()
	m, err := n.Status().Find(other.ID())
	must(t, err)
	return m
}

// isolate blocks all traffic of a node.
func (c *testCluster) isolate(n *testNode) {
	at := n.cfg.Self.Addr()
	c.lan.(*lan.Net).Partition(func(from, to netip.Addr) bool { return from == at || to == at })
}
