package election

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"math/rand"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/ident"
	"pen/cluster/internal/transport"
	"pen/cluster/internal/transport/memnet"
	"pen/internal/base/wait"
)

// The tests with a testNode run in virtual time, on a network without delays. They count in
// milliseconds after the node's start, with a heartbeat timeout of 200 and so a lease of 100.

const (
	testTimeout = 200 * ms
	// shippedRaftTimeout is the timeout of raft's own timers that package cluster derives from testTimeout.
	shippedRaftTimeout = 300 * ms
	// never is the time of something that has not happened.
	never = -1
)

// nodeSetup describes a testNode. The zero value is a follower among three voters.
type nodeSetup struct {
	peers       int           // zero: two
	learners    []int         // the members without a vote: 0 is the node, 1 its first peer
	silence     time.Duration // the startup silence
	raftTimeout time.Duration // zero: raft's own timers, which are random, never fire
	passive     bool          // Elector.Run does not run, so the node never polls
}

// testNode is an Elector with its Transport and a real raft, among scripted peers. It starts in term 1,
// with one entry in its log. Among equal ranks its id goes first.
type testNode struct {
	*Elector
	t     *testing.T
	began time.Time
	net   *memnet.Net
	trans *Transport
	raft  *raft.Raft
	disk  *testDisk
	peers []*scriptedPeer
	b, c  *scriptedPeer // the first two peers

	restarts  atomic.Int32 // calls of Transport.RequestRestart
	announced atomic.Int32 // calls of Elector.OnCampaign
}

// runNode runs a subtest with a new node, in a bubble.
func runNode(t *testing.T, name string, setup nodeSetup, test func(*testing.T, *testNode)) {
	t.Run(name, func(t *testing.T) { withNode(t, setup, test) })
}

// withNode runs test with a new node, in a bubble.
func withNode(t *testing.T, setup nodeSetup, test func(*testing.T, *testNode)) {
	synctest.Test(t, func(t *testing.T) { test(t, startNode(t, setup)) })
}

// noDelays is a source of randomness with which memnet delivers at once.
type noDelays struct{ rand.Source }

func (noDelays) Int63() int64 { return 0 }

func helloOf(place int) transport.Hello {
	return transport.Hello{Node: ident.ID{byte(place + 1)}, Boot: ident.ID{byte(place + 1), 1}, Heartbeat: testTimeout}
}

func newElector() *Elector {
	return New(helloOf(0).Node.String(), Rank{}, testTimeout, 0, slog.New(slog.DiscardHandler))
}

func startNode(t *testing.T, setup nodeSetup) *testNode {
	n := &testNode{
		Elector: New(helloOf(0).Node.String(), Rank{}, testTimeout, setup.silence, slog.New(slog.DiscardHandler)),
		t:       t,
		began:   time.Now(),
		net:     memnet.New(1),
		disk:    &testDisk{InmemStore: raft.NewInmemStore(), ctx: t.Context()},
	}
	n.net.Rng = rand.New(noDelays{})
	var members raft.Configuration
	for place := range 1 + cmp.Or(setup.peers, 2) {
		s := raft.Server{ID: raft.ServerID(helloOf(place).Node.String()), Address: raft.ServerAddress(memnet.Addr(place).String())}
		if slices.Contains(setup.learners, place) {
			s.Suffrage = raft.Nonvoter
		}
		members.Servers = append(members.Servers, s)
		if place > 0 {
			n.peers = append(n.peers, startPeer(n, place))
		}
	}
	n.b = n.peers[0]
	if len(n.peers) > 1 {
		n.c = n.peers[1]
	}
	n.trans = NewTransport(n.Elector, n.net.Host(0, helloOf(0)), memnet.Addr(0), hclog.NewNullLogger())
	n.trans.Log = n.disk
	n.trans.RequestRestart = func() { n.restarts.Add(1) }
	n.LeaseRenewed = wait.NewSignal()
	n.SendPoll = n.sendPoll
	n.StartElection = func() { n.trans.StartElection(n.id) }
	n.DiskStuck = n.disk.stuck.Load
	n.SyncTime = func() time.Duration { return time.Duration(n.disk.reportedSync.Load()) }
	n.OnCampaign = func() { n.announced.Add(1) }
	n.startRaft(members, cmp.Or(setup.raftTimeout, time.Hour))
	var loop sync.WaitGroup
	if !setup.passive {
		loop.Go(func() { n.Run(t.Context()) })
	}
	t.Cleanup(func() {
		n.trans.Close()
		n.raft.Shutdown().Error()
		loop.Wait()
	})
	synctest.Wait()
	return n
}

func (n *testNode) startRaft(members raft.Configuration, timeout time.Duration) {
	config := raft.DefaultConfig()
	config.LocalID = raft.ServerID(n.id)
	config.HeartbeatTimeout = timeout
	config.ElectionTimeout = timeout
	config.LeaderLeaseTimeout = timeout
	config.CommitTimeout = time.Hour
	config.Logger = hclog.NewNullLogger()
	config.NoLegacyTelemetry = true
	snapshots := raft.NewInmemSnapshotStore()
	n.must(raft.BootstrapCluster(config, n.disk, n.disk, snapshots, n.trans, members))
	r, err := raft.NewRaft(config, emptyFSM{}, n.disk, n.WatchTerms(n.disk), snapshots, n.trans)
	n.must(err)
	n.raft = r
	n.Raft.Store(r)
}

func (n *testNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *testNode) sendPoll(ctx context.Context, id string, q Poll) (bool, error) {
	i := slices.IndexFunc(n.peers, func(p *scriptedPeer) bool { return p.id == id })
	r, err := n.peers[i].receive(ctx, pollRequest, q)
	return !r.refuses, err
}

// now returns the milliseconds since the node's start.
func (n *testNode) now() int { return n.millis(time.Now()) }

func (n *testNode) millis(at time.Time) int { return int(at.Sub(n.began) / ms) }

func (n *testNode) time(millis int) time.Time { return n.began.Add(time.Duration(millis) * ms) }

// sleepUntil returns when everything that is due by then has happened.
func (n *testNode) sleepUntil(millis int) {
	time.Sleep(time.Until(n.time(millis)))
	synctest.Wait()
}

// awaitSignal fails the test if the signal does not come within ten seconds.
func (n *testNode) awaitSignal(what string, signal <-chan struct{}) {
	n.t.Helper()
	select {
	case <-signal:
	case <-time.After(10 * time.Second):
		n.t.Fatalf("got no signal of %s", what)
	}
}

// schedule calls f at the given time.
func (n *testNode) schedule(millis int, f func()) { time.AfterFunc(time.Until(n.time(millis)), f) }

// everyPeer sets how all peers reply to a kind of request.
func (n *testNode) everyPeer(kind requestKind, r reaction) {
	for _, p := range n.peers {
		p.react(kind, r)
	}
}

// stand makes the node a candidate at once. With peers that grant their votes, it leads afterwards.
func (n *testNode) stand() {
	n.StartElection()
	synctest.Wait()
}

// standInVain makes the node a candidate that gets no vote.
func (n *testNode) standInVain() {
	n.everyPeer(voteRequest, reaction{refuses: true})
	n.stand()
}

// follow makes the node hear a heartbeat from leader.
func (n *testNode) follow(leader *scriptedPeer, term uint64) {
	n.t.Helper()
	n.must(leader.sendHeartbeat(term))
}

// enterFallback fails the test if the node may not enter fallback.
func (n *testNode) enterFallback() {
	n.t.Helper()
	if !n.SetFallback(true) {
		n.t.Fatal("fallback was refused")
	}
}

// testDisk stores raft's log, term and vote. The durations are in nanoseconds.
type testDisk struct {
	*raft.InmemStore
	ctx          context.Context
	logSync      atomic.Int64 // how long it takes to store entries
	termSync     atomic.Int64 // how long it takes to store a term
	voteSync     atomic.Int64 // how long it takes to store a vote
	reportedSync atomic.Int64 // the result of Elector.SyncTime
	stuck        atomic.Bool  // the result of Elector.DiskStuck
}

func (d *testDisk) StoreLogs(entries []*raft.Log) error {
	wait.Sleep(d.ctx, time.Duration(d.logSync.Load()))
	return d.InmemStore.StoreLogs(entries)
}

func (d *testDisk) SetUint64(key []byte, term uint64) error {
	wait.Sleep(d.ctx, time.Duration(d.termSync.Load()))
	return d.InmemStore.SetUint64(key, term)
}

func (d *testDisk) Set(key, value []byte) error {
	wait.Sleep(d.ctx, time.Duration(d.voteSync.Load()))
	return d.InmemStore.Set(key, value)
}

type emptyFSM struct{ raft.FSM }

func (emptyFSM) Apply(*raft.Log) any { return nil }

func (emptyFSM) Restore(io.ReadCloser) error { return nil }

// expect reports a difference between got and want.
func expect[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

// expectBetween reports a value outside of a range that includes its ends.
func expectBetween(t *testing.T, what string, got, least, most int) {
	t.Helper()
	if got < least || got > most {
		t.Errorf("%s: got %d, want %d to %d", what, got, least, most)
	}
}
