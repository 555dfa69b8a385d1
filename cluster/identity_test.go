package cluster

import (
	"log/slog"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/test/lib/racedetector"
)

// TestWipedVoter: of three nodes one was away when two changes were committed. The
// two that have them die, and one of them loses its disk. The node that was away
// and the one that knows nothing are no majority of those three voters: they are
// one voter and a stranger at the address of another.
func TestWipedVoter(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		c.kill(2)
		c.holder()
		c.propose(0, 1)
		c.propose(1, 2)
		old := c.nodes[1].Status().Self
		c.kill(0)
		c.kill(1)
		if err := os.RemoveAll(c.path(1)); err != nil {
			t.Fatal(err)
		}
		c.start(1)
		c.start(2)
		for start := time.Now(); time.Since(start) < 15*c.hb; time.Sleep(ms) {
			for _, i := range []int{1, 2} {
				s := c.nodes[i].Status()
				if s.Lease.Valid || s.Role == raft.Leader.String() {
					t.Fatalf("node %d leads in term %d with the vote of a node that is no more: lease %+v", i, s.Term, s.Lease)
				}
			}
		}
		why := ""
		for _, m := range c.nodes[2].Status().Members {
			if m.ID == old {
				why = m.Why
			}
		}
		if !strings.Contains(why, "another node") {
			t.Errorf("status says of the voter that is no more: %q", why)
		}
		c.start(0)
		await(t, "all changes everywhere", 15*time.Second, func() bool {
			for _, n := range c.nodes {
				if len(entries(n)) != 2 {
					return false
				}
			}
			return true
		})
		await(t, "the new node in the place of the old", 15*time.Second, func() bool {
			for _, m := range c.nodes[0].Status().Members {
				if m.ID == old {
					return false
				}
			}
			s := c.nodes[0].Status()
			return s.Voters == 3 && s.LiveVoters == 3
		})
	})
}

// TestReplacedIsForgotten: gossip remembers who was at the address of a member
// before its disk was wiped. The status does not: nothing is to be done about it.
func TestReplacedIsForgotten(t *testing.T) {
	members := []MemberStatus{{ID: ident.ID{1}, Role: "voter", Addr: memnet.Addr(1)}, {ID: ident.ID{2}, Role: RoleAbsent, Addr: memnet.Addr(2)}}
	for _, c := range []struct {
		name  string
		state transport.MemberState
		at    int // whose address it has
		want  bool
	}{
		{"dead, and a member is at its address", transport.Dead, 1, true},
		{"left, and a member is at its address", transport.Left, 1, true},
		{"alive, and a member is at its address", transport.Alive, 1, false},
		{"dead, and nobody is there who is a member", transport.Dead, 2, false},
	} {
		if got := isReplaced(transport.Member{ID: ident.ID{9}, Addr: memnet.Addr(c.at), State: c.state}, members); got != c.want {
			t.Errorf("%s: got %t, want %t", c.name, got, c.want)
		}
	}
}

// TestPromiseToAnother: a promise is given to the proposer only, and only he
// takes it back.
func TestPromiseToAnother(t *testing.T) {
	f := newBootstrap(memnet.Addr(0), nil, nil, storage.NewMetaFile(storage.NodeMeta{Node: ident.ID{1}}, func(storage.NodeMeta) error { return nil }), 0, slog.New(slog.DiscardHandler))
	p := &storage.Promise{Formation: ident.ID{5}, Proposer: ident.ID{2}}
	if a := f.handle(bootstrapRequest{Promise: p}, ident.ID{3}); a.Yes {
		t.Error("a promise for another was given")
	}
	if a := f.handle(bootstrapRequest{Promise: p}, ident.ID{2}); !a.Yes {
		t.Error("the proposer did not get a promise")
	}
	if a := f.handle(bootstrapRequest{Abort: &p.Formation}, ident.ID{3}); a.Yes || a.Promised != p.Formation {
		t.Error("another took a promise back")
	}
	if a := f.handle(bootstrapRequest{Abort: &p.Formation}, ident.ID{2}); !a.Yes {
		t.Error("the proposer could not take a promise back")
	}
}

// TestProposerKeepsAnEarlierPromise: a node decides to propose, and promises to another proposer
// before it does. That one may count on the promise.
func TestProposerKeepsAnEarlierPromise(t *testing.T) {
	meta := storage.NewMetaFile(storage.NodeMeta{Node: ident.ID{1}}, func(storage.NodeMeta) error { return nil })
	f := newBootstrap(memnet.Addr(0), []netip.AddrPort{memnet.Addr(0), memnet.Addr(1), memnet.Addr(2)}, nil, meta, 0, quiet())
	given := &storage.Promise{Formation: ident.ID{5}, Proposer: ident.ID{2}}
	if a := f.handle(bootstrapRequest{Promise: given}, given.Proposer); !a.Yes {
		t.Fatal("the promise was refused")
	}
	must(t, f.propose(t.Context(), nil))
	if got := meta.Load(); got.Promise != given || !got.Formation.IsZero() {
		t.Errorf("promise %+v, formation %v; want %+v and none", got.Promise, got.Formation, given)
	}
}

func TestReinstalledPartnerIsNotHeard(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.form()
		c.kill(1)
		c.kill(0)
		must(t, os.RemoveAll(c.path(1)))
		survivor, fresh := c.start(0), c.start(1)
		time.Sleep(fallbackNeverHeard + 2*fallbackRankDelay)
		if e := survivor.Fallback.PeerEvidence(); e.Path != "" || !mayFallBack(survivor) {
			t.Errorf("the survivor does not fall back: %+v", e)
		}
		for _, got := range []string{survivor.Status().RecoveryAdvice, fresh.Status().JoinWaitReason} {
			if want := "`penctl cluster recover` on lb0"; !strings.Contains(got, want) {
				t.Errorf("got %q, want %q in it", got, want)
			}
		}
		must(t, survivor.Recover(t.Context(), "test", "shop"))
		await(t, "the new node to vote", 10*time.Second, c.members(2))
	})
}

func TestMemberMovesOnlyToAListedAddress(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.form()
		c.propose(2, 1)
		c.kill(2)
		c.peers = []Peer{c.peers[0], c.peers[1], {Addr: memnet.Addr(7)}}
		clone := c.start(2)
		time.Sleep(3 * time.Second)
		if _, err := clone.Propose(t.Context(), permit(2)); err == nil || c.nodes[0].Status().LiveVoters != 2 {
			t.Fatalf("the node at an unlisted address takes part; its change: %v", err)
		}
		for _, n := range c.nodes[:2] {
			must(t, n.SetPeers(c.peers, 0))
		}
		await(t, "the node at a listed address to vote", 10*time.Second, c.members(3))
	})
}
