package cluster

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"time"

	"pen/cluster/internal/transport"
)

// Run bootstraps or joins the cluster, and takes part in it until stop is cancelled. It then
// returns nil; any error is a failure. It is called once.
//
// Before it returns, it waits up to one heartbeat timeout for the delivery of pending messages of
// AnnounceRelease and Transfer, so that the other nodes need not detect its silence.
func (n *Node) Run(stop context.Context) error {
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(stop))
	defer cancel(nil)
	began, stopped := time.Now(), make(chan time.Time, 1)
	defer context.AfterFunc(stop, func() {
		stopped <- time.Now()
		n.Transfers.flushReleases()
		n.gossip.Bye() // best effort: the closed cluster port shows this process's exit more reliably
		cancel(context.Canceled)
	})()
	var all sync.WaitGroup
	fail := func(f func(context.Context) error) {
		all.Go(func() {
			if err := f(ctx); err != nil && ctx.Err() == nil {
				cancel(err)
			}
		})
	}
	// Load the fallback marker file before the first report is sent, because that report must include a
	// fallback of the previous process.
	marked := n.Fallback.loadMarker()
	all.Go(func() { n.Fallback.keepMarker(ctx, marked) })
	fail(n.mux.Run)
	fail(n.runGossip)
	all.Go(func() { n.bootstrap.serve(ctx) })
	all.Go(func() { n.Fallback.proposeForced(ctx) })
	// If forgetPrevious cannot write the metadata, the next start merely withholds its vote for longer.
	all.Go(func() { warnUnsaved(n.log, n.timeout.forgetPrevious(ctx, n.startedAt)) })
	fail(n.joinAndRun)
	all.Go(func() { n.joinWaitLoop(ctx) })
	<-ctx.Done()
	n.stop(errStopping)
	all.Wait()
	if errors.Is(context.Cause(ctx), context.Canceled) && stop.Err() != nil {
		n.Fallback.leaveRestartNote(began, <-stopped)
	}
	n.closeDisk()
	if err := context.Cause(ctx); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// runGossip runs gossip, but on a member only once raft has started, which takes a disk sync. If that
// sync hung while gossip ran, the other node of a pair would hear this node and so stay out of
// fallback. Yet this node could neither vote nor promise to abstain.
func (n *Node) runGossip(ctx context.Context) error {
	if !n.store.Meta.Load().Formation.IsZero() {
		select {
		case <-n.joined:
		case <-ctx.Done():
			return nil
		}
	}
	return n.gossip.Run(ctx)
}

func (n *Node) closeDisk() {
	// If raft's shutdown has timed out on a hung write, closing the store would block on the same
	// write.
	if c := n.core.Load(); c == nil || !c.stuck.Load() {
		n.closeStore.Do(n.store.Close)
	}
}

// Close closes the directory and the port. Run must have returned, if it was called.
func (n *Node) Close() error {
	n.closeDisk()
	return n.mux.Close()
}

// joinAndRun bootstraps or joins a cluster, then runs raft. It restarts raft for a recovery, or
// on restartRaft.
func (n *Node) joinAndRun(ctx context.Context) error {
	if err := n.bootstrap.run(ctx); err != nil {
		return err
	}
	p := n.store.Meta.Load()
	n.mux.SetFormation(p.Formation, p.Generation)
	writeInitialState := func() error { return n.bootstrap.writeInitialState(n.store) }
	resetMembership := func() error { return n.generation.resetMembership(n.cfg.Self) }
	// resetMembership finishes a recovery that was interrupted.
	err := n.prepareDisk(ctx, writeInitialState, n.generation.adoptNewer, resetMembership)
	var c *raftCore
	if err == nil {
		c, err = n.startRaft(ctx, n.timeout.startupSilence)
	}
	for err == nil {
		r := n.runRaft(ctx, c)
		if r == nil {
			return nil
		}
		n.store.Health.Reset()
		if r.done == nil {
			err = n.prepareDisk(ctx, n.generation.adoptNewer)
		} else if err = n.generation.beginRecovery(r.by); err == nil {
			err = n.prepareDisk(ctx, resetMembership)
		}
		if err == nil {
			n.reports.forget()
			// Withhold the vote for the persisted heartbeat timeout, as after a start of the process.
			c, err = n.startRaft(ctx, n.store.Meta.Load().Heartbeat)
		}
		if r.done != nil {
			r.done <- err
		}
	}
	return err
}

// prepareDisk runs the disk updates that precede a start of raft. When ctx ends it stops retrying
// failed writes, which is safe because raft has sent nothing yet.
func (n *Node) prepareDisk(ctx context.Context, steps ...func() error) error {
	defer context.AfterFunc(ctx, n.store.Health.Close)()
	for _, step := range steps {
		if err := step(); err != nil {
			return err
		}
	}
	return nil
}

// startRaft starts a raft instance that withholds its vote for the time quiet.
func (n *Node) startRaft(ctx context.Context, quiet time.Duration) (*raftCore, error) {
	c := coreConfig{
		id:             n.ID(),
		self:           n.cfg.Self,
		rank:           n.peerList.Load().rank(),
		hb:             n.HeartbeatTimeout(),
		startupSilence: quiet,
		streams:        n.streams,
		fsm:            n.replica.fsm,
		logs:           n.store.Log,
		stable:         n.store.Log,
		snaps:          n.store.Snapshots,
		log:            n.log,
		addrOf:         n.peers.addrOf,
		health:         n.store.Health,
		requestRestart: n.restartRaft.Send,
		leaseRenewed:   n.leaseRenewed,
		pairCanVote:    n.pairCanVote,
	}
	if before := n.core.Load(); before != nil {
		c.before = before.elector
	}
	k, err := newRaftCore(ctx, c)
	if err != nil {
		return nil, err
	}
	k.peers.peers = func() []netip.AddrPort { return n.peerList.Load().others(k) }
	k.peers.report = n.reports.build
	k.peers.moveLog = n.moveLog
	k.peers.checkSync = n.store.CheckSync
	k.peers.onReport = func(h transport.Hello, r nodeReport) bool { return n.reports.receive(k, h, r) }
	k.peers.onForwarded = func(ctx context.Context, s transport.Stream, m message, body []byte) {
		n.serveForwarded(ctx, k, s, m, body)
	}
	k.peers.abstain = func(to ID) time.Duration { return n.Fallback.abstain(k, to) }
	k.peers.onQuery, k.peers.onRemoved, k.peers.unreplicated = n.serveQuery, n.Self.onRemoved, &n.unreplicated
	if n.core.Swap(k) == nil {
		close(n.joined)
	}
	k.elector.SetTimeout(n.HeartbeatTimeout()) // the timeout may have changed while raft started
	n.core.changed.Send()
	return k, nil
}

// runRaft runs one raft instance until ctx ends, or a recovery or restart is requested. It returns
// the request, if any, after raft has shut down.
func (n *Node) runRaft(ctx context.Context, c *raftCore) *recovery {
	ctx, end := context.WithCancel(ctx)
	defer end()
	var all sync.WaitGroup
	var wanted *recovery
	all.Go(func() {
		select {
		case r := <-n.recoveries:
			wanted = &r
			end()
		case <-n.restartRaft:
			wanted = &recovery{}
			end()
		case <-ctx.Done():
		}
	})
	all.Go(func() { n.leaderLoop(ctx, c) })
	all.Go(func() { c.compactLoop(ctx, n.replica.fsm) })
	all.Go(func() { n.leaders.catchUpLoop(ctx, c) })
	all.Go(func() { n.replica.awaitCaughtUp(ctx, c) })
	all.Go(func() { c.commitNotifyLoop(ctx, &n.replica.fsm.progress) })
	all.Go(func() { n.leaders.run(ctx, c) })
	guards := guardConns{
		streams: n.streams,
		keys:    n.mux.Keys,
		elector: c.elector,
		peers:   n.peers,
		addrs:   c.peers.peers,
		changed: &n.core.changed,
		log:     n.log,
	}
	all.Go(func() { guards.run(ctx) })
	all.Go(func() { n.Self.watchDisk(ctx, c.diskTrouble) })
	all.Go(func() { n.Transfers.resignLoop(ctx, c) })
	c.run(ctx)
	all.Wait()
	return wanted
}
