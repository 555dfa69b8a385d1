package cluster

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
	"time"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport/memnet"
	"pen/test/lib/racedetector"
	"pen/test/lib/tier"
)

func TestWaitsFor(t *testing.T) {
	peers := []Peer{{Addr: memnet.Addr(0)}, {Addr: memnet.Addr(1)}, {Addr: memnet.Addr(2)}}
	here := func(i int, unlisted bool) bootstrapPeer {
		return bootstrapPeer{Node: ident.ID{byte(i)}, Addr: memnet.Addr(i), Unlisted: unlisted, name: "pen" + string(rune('1'+i))}
	}
	for _, c := range []struct {
		answers []bootstrapPeer
		want    string
	}{
		{nil, "waiting for a majority of the peers: 1 of 3 are there, no answer from 10.0.0.1 and 10.0.0.2, port 7950 (TCP and UDP)"},
		{[]bootstrapPeer{here(0, false)}, "waiting for a leader that takes this node in; no answer from 10.0.0.2, port 7950 (TCP and UDP)"},
		{[]bootstrapPeer{here(0, false), here(1, false)}, "waiting for a leader that takes this node in"},
		{[]bootstrapPeer{here(0, true), here(1, true)}, "pen1 and pen2 do not list this node, 10.0.0.3: write it into `peers` there and reload"},
		{[]bootstrapPeer{here(1, true)}, "pen2 does not list this node, 10.0.0.3: write it into `peers` there and reload"},
	} {
		if got := joinWaitReason(memnet.Addr(2), peers, c.answers); got != c.want {
			t.Errorf("got  %s\nwant %s", got, c.want)
		}
	}
}

// TestWaitingIsReported: a node that is alone, and one that the others do not list, say so in
// the log and in their status, until they take part.
func TestWaitingIsReported(t *testing.T) {
	tier.NotQuick(t, tier.Heavy)
	t.Parallel()
	c := newTestCluster(t, 3)
	var log lockedBuffer
	c.log = slog.New(slog.NewTextHandler(&log, nil))
	listed := c.peers
	c.peers = listed[:2]
	c.start(0)
	await(t, "a line of who is alone", 5*time.Second, func() bool {
		return strings.Contains(log.String(), "waiting for a majority of the peers: 1 of 2 are there, no answer from 127.0.0.1")
	})
	c.start(1)
	c.holder()
	await(t, "both to take part", 5*time.Second, func() bool {
		return c.nodes[0].Status().JoinWaitReason == "" && c.nodes[1].Status().JoinWaitReason == ""
	})
	c.peers = listed
	n := c.start(2)
	await(t, "a word of who is not listed", 10*time.Second, func() bool {
		return strings.Contains(n.Status().JoinWaitReason, "lb0 and lb1 do not list this node") && strings.Contains(log.String(), "lb0 and lb1 do not list this node")
	})
	for i := range 2 {
		must(t, c.nodes[i].SetPeers(listed, c.preempt))
	}
	await(t, "the third one to take part", 10*time.Second, func() bool { return c.nodes[2].Status().JoinWaitReason == "" && c.nodes[2].Status().Voters == 3 })
}

var errRefusedFile = errors.New("the file is refused")

// awaitRefusal waits for node i to end with errRefusedFile, and checks that it has stored neither a
// cluster nor a promise.
func (c *testCluster) awaitRefusal(i int) {
	c.t.Helper()
	n := c.nodes[i]
	select {
	case err := <-n.done:
		if !errors.Is(err, errRefusedFile) {
			c.t.Errorf("node %d ended with %v, want %v", i, err, errRefusedFile)
		}
	case <-time.After(15 * time.Second):
		c.t.Fatalf("node %d is still running", i)
	}
	if meta := n.store.Meta.Load(); !meta.Formation.IsZero() || meta.Promise != nil {
		c.t.Errorf("node %d has stored %+v", i, meta)
	}
	n.stop()
	n.Close()
	c.nodes[i] = nil
}

func TestNodesThatCannotFoundAllEnd(t *testing.T) {
	for _, size := range []struct{ listed, started int }{{1, 1}, {2, 2}, {3, 2}, {3, 3}, {5, 3}} {
		racedetector.BubbleOrSkip(t, func(t *testing.T) {
			c := newTestCluster(t, size.listed)
			c.cannotFound = errRefusedFile
			for i := range size.started {
				c.start(i)
				time.Sleep(730 * ms)
			}
			for i := range size.started {
				c.awaitRefusal(i)
			}
		})
	}
}

func TestNodeThatCannotFoundCompletesNoMajority(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		sound := c.start(0)
		c.cannotFound = errRefusedFile
		proposer := ident.New()
		request := bootstrapRequest{Promise: &storage.Promise{Formation: ident.New(), Proposer: proposer}}
		if c.start(1).bootstrap.handle(request, proposer).Yes {
			t.Error("the node has given a promise")
		}
		c.awaitRefusal(1)
		if formation := sound.store.Meta.Load().Formation; !formation.IsZero() {
			t.Errorf("the other node has founded %v", formation)
		}
		c.cannotFound = nil
		c.start(1)
		await(t, "a cluster after the correction", 10*time.Second, c.members(2))
	})
}

// The node is the first of the list, so the others would leave the proposal to it.
func TestNodeThatCannotFoundWaitsAloneAndJoins(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 3)
		c.cannotFound = errRefusedFile
		c.start(0)
		time.Sleep(time.Minute)
		c.cannotFound = nil
		c.start(1)
		c.start(2)
		await(t, "three voters", 10*time.Second, c.members(3))
	})
}

func TestCannotFoundSparesStoredState(t *testing.T) {
	racedetector.BubbleOrSkip(t, func(t *testing.T) {
		c := newTestCluster(t, 2)
		c.withState(1, 7)
		c.start(0)
		c.cannotFound = errRefusedFile
		c.start(1)
		await(t, "a cluster with the standalone state", 10*time.Second, c.members(2))
		c.kill(0)
		c.kill(1)
		c.propose(c.form(), 8)
	})
}
