package cluster

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/cluster/internal/transport"
)

// raftCore is raft with our detection, votes and lease: what the simulation runs,
// and what a Node is built round.
type raftCore struct {
	id      string
	elector *election.Elector
	trans   *election.Transport
	peers   *peerConns
	raft    *raft.Raft
	logs    raft.LogStore

	logWriter *election.LogWriter
	health    *storage.Health // nil: nobody looks at the disk
	stopped   chan struct{}   // closed when raft is to end

	proposing sync.RWMutex // held for reading while an entry is handed to raft
	stuck     atomic.Bool  // raft did not end: the kernel holds a write
	blocked   bool         // nothing is proposed: a transfer is under way; guarded by proposing
}

// raftNode is a node that takes part, in one life of raft.
type raftNode struct {
	*Node
	core *raftCore
}

func (n *Node) withRaft(c *raftCore) *raftNode { return &raftNode{n, c} }

type coreConfig struct {
	id             string
	self           netip.AddrPort
	rank           election.Rank
	hb             time.Duration
	before         *election.Elector // of the life before in this process; nil: there was none
	startupSilence time.Duration     // silence after the start; zero only for a node without a past
	streams        transport.Streams
	fsm            raft.FSM
	logs           raft.LogStore
	stable         raft.StableStore
	snaps          raft.SnapshotStore
	log            *slog.Logger
	tuneState      func(*election.State)                  // of the simulation's controls
	addrOf         func(id string) (netip.AddrPort, bool) // newer addresses than raft's; may be nil
	// RequestRestart is called when only another life of raft helps; may be nil.
	requestRestart func()
	// health is that of the disk under logs and stable; may be nil.
	health *storage.Health
	// LeaseRenewed hears that the lease has moved on; may be nil.
	leaseRenewed chan<- struct{}
}

// newRaftCore begins a life of raft. It gives up when ctx ends, also if the disk takes nothing.
func newRaftCore(ctx context.Context, c coreConfig) (*raftCore, error) {
	e := election.New(c.id, c.rank, c.hb, c.startupSilence, c.log)
	e.LeaseRenewed = c.leaseRenewed
	if c.before != nil {
		e.Continue(c.before)
	}
	if c.tuneState != nil {
		c.tuneState(e.State)
	}
	lines := election.NewLogWriter(c.log)
	logger := hclog.New(&hclog.LoggerOptions{Level: hclog.Warn, Output: lines, DisableTime: true})
	k := &raftCore{id: c.id, logs: c.logs, elector: e, peers: newPeerConns(e, c.streams, c.log), logWriter: lines, health: c.health, stopped: make(chan struct{})}
	if c.health != nil {
		e.DiskStuck = func() bool { f := c.health.Fault(time.Now()); return f != nil && f.Blocked }
	}
	rc := raft.DefaultConfig()
	rc.LocalID = raft.ServerID(c.id)
	// The net below our detection. Its heartbeats go out every tenth to fifth of it.
	rc.HeartbeatTimeout = c.hb * 3 / 2
	rc.ElectionTimeout = rc.HeartbeatTimeout
	// Longer than the lease: raft hears of few heartbeats, see heartbeatSender. A leader whose answers
	// are late for a moment leads on, and has its lease again without an election.
	rc.LeaderLeaseTimeout = rc.HeartbeatTimeout
	rc.CommitTimeout = min(2*c.hb, 500*time.Millisecond) // what is new is told at once, see commitNotifyLoop
	rc.BatchApplyCh = true
	rc.ShutdownOnRemove = false
	rc.MaxAppendEntries = 64
	rc.TrailingLogs = 512
	rc.SnapshotThreshold = 2048
	rc.SnapshotInterval = 30 * time.Second
	rc.NoLegacyTelemetry = true
	rc.Logger = logger
	k.trans = election.NewTransport(e, c.streams, c.self, logger)
	k.trans.AddrOf, k.trans.RequestRestart = c.addrOf, c.requestRestart
	k.peers.refillSpares = func(ctx context.Context, to netip.AddrPort) { k.trans.Layer.SparePool.Refill(ctx, to, c.hb/2) }
	e.SendPoll, e.StartElection = k.peers.poll, func() { k.trans.StartElection(c.id) }
	defer context.AfterFunc(ctx, k.stopSending)()
	r, err := raft.NewRaft(rc, c.fsm, c.logs, c.stable, c.snaps, k.trans)
	if err != nil {
		_ = k.trans.Close()
		return nil, fmt.Errorf("start raft: %w", err)
	}
	k.raft = r
	e.Raft.Store(r)
	return k, nil
}

// run detects and talks until ctx ends; then raft ends, too.
func (c *raftCore) run(ctx context.Context) {
	var all sync.WaitGroup
	all.Go(func() { c.elector.Run(ctx) })
	all.Go(func() { c.peers.run(ctx) })
	<-ctx.Done()
	close(c.stopped)
	c.logWriter.Stopping.Store(true)
	c.stopSending()
	ended := make(chan struct{})
	go func() {
		_ = c.raft.Shutdown().Error() // it has none
		close(ended)
	}()
	late := time.NewTimer(storage.FaultAfter)
	defer late.Stop()
	select {
	case <-ended:
	case <-late.C:
		// The kernel does not give back a write. The process may end nevertheless.
		c.stuck.Store(true)
	}
	all.Wait()
}

// stopSending ends what this node says. Then nothing need be kept, and nobody waits for
// the disk.
func (c *raftCore) stopSending() {
	_ = c.trans.Close()
	if c.health != nil {
		c.health.Close()
	}
}

// await waits for what became of a request to raft. Raft forgets those that it
// has not taken out of its queue when it ends, so nobody may wait for ever.
func (c *raftCore) await(ctx context.Context, f interface{ Error() error }) error {
	done := make(chan error, 1)
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	case <-c.stopped:
		return os.ErrClosed
	}
}

// raftFuture is one that raft makes its caller wait for.
type raftFuture func() error

func (r raftFuture) Error() error { return r() }
