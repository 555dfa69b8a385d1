package cluster

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport/lan"
	"pen/test/lib/racedetector"
)

// A leader that is cut off while it removes the third voter has only two in its log, and the other
// two elect a leader.
func TestNoFallbackOnUncommittedRemoval(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		time.Sleep(2 * time.Second)
		old := c.holder()
		other, third := (old+1)%3, (old+2)%3
		at := c.peers[old].Addr.Addr()
		c.lan.(*lan.Net).Partition(func(a, b netip.Addr) bool { return (a == at) != (b == at) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := c.nodes[old].Remove(ctx, "ann", c.nodes[third].ID(), true); err == nil {
			t.Fatal("removed without a quorum")
		}
		await(t, "a lease of the other two", 10*time.Second, func() bool { return c.nodes[other].Lease().Valid || c.nodes[third].Lease().Valid })
		for _, when := range []string{"cut off", "restarted"} {
			await(t, "two voters in its log", 10*time.Second, func() bool { return c.nodes[old].Status().Voters == 2 })
			time.Sleep(time.Minute)
			e := evidence()
			e.PeerEvidence = c.nodes[old].Fallback.PeerEvidence()
			for _, e.Ordered = range []bool{false, true} {
				if d := DecideFallback(e, c.hb); d.Act != ActWait {
					t.Errorf("%s, ordered %v: %v beside a lease: %s", when, e.Ordered, d.Act, d.Why)
				}
			}
			c.kill(old)
			c.start(old)
		}

		c.lan.(*lan.Net).Partition(nil)
		await(t, "three voters again", time.Minute, c.members(3))
		c.kill(third)
		c.holder()
		must(t, c.nodes[old].Remove(t.Context(), "ann", c.peers[third].Addr.String(), false))
		await(t, "a pair", 10*time.Second, func() bool {
			return c.nodes[old].Fallback.PeerEvidence().Pair && c.nodes[other].Fallback.PeerEvidence().Pair
		})
		for _, i := range []int{old, other} {
			await(t, "fallback also after a restart", time.Second, func() bool { return !c.nodes[i].store.Meta.Load().RemovalPending })
		}
	})
}

// The leader and the learner would be a quorum at once, while the silent voter enters fallback.
func TestNoThirdVoterBesideSilentVoter(t *testing.T) {
	self, other, third := ident.New(), ident.New(), ident.New()
	m := membership{self: self.String(), alive: map[ident.ID]peer{third: {}}, servers: []raft.Server{
		{ID: raft.ServerID(self.String())},
		{ID: raft.ServerID(other.String()), Address: "192.0.2.2:7950"},
		{ID: raft.ServerID(third.String()), Suffrage: raft.Nonvoter},
	}}
	if who, blocked := m.thirdVoterBlocked(m.servers[2].ID); !blocked || who != "192.0.2.2:7950" {
		t.Errorf("silent: blocked %v by %q", blocked, who)
	}
	m.alive[other] = peer{}
	if who, blocked := m.thirdVoterBlocked(m.servers[2].ID); blocked {
		t.Errorf("heard, with fallback disabled: blocked by %q", who)
	}
}
