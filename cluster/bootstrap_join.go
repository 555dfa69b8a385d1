package cluster

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/internal/base/textfmt"
	"pen/internal/base/wait"
	"pen/state/standalone"
)

// A node with an empty directory joins a running cluster in these steps:
//
//  1. It queries the listed nodes (bootstrap.run). If one belongs to a cluster, join records
//     that cluster in the metadata.
//  2. Its raft starts without members, and waits. joinWaitLoop logs what for.
//  3. The leader receives its report and finds it in the leader's own peer list. It adds the node
//     as a learner, which gets the log but has no vote, and promotes it to voter when it has
//     caught up. That side is in membership_changes.go.

// joinTarget returns the peer whose cluster to join, or nil if none of them belongs to a cluster.
func joinTarget(others []bootstrapPeer) *bootstrapPeer {
	var target *bootstrapPeer
	for i := range others {
		// After a recovery, nodes of an older generation may still be running.
		if o := &others[i]; !o.Formation.IsZero() &&
			(target == nil || (o.Formation == target.Formation && o.Generation > target.Generation)) {
			target = o
		}
	}
	return target
}

// joinOnly is run for a node that must not found a cluster. It returns cannotFound if a majority of
// the listed nodes has answered, and no cluster has appeared a few seconds later. The node answers
// during those seconds, so that other such nodes see the majority too, and do not wait for ever.
func (f *bootstrap) joinOnly(ctx context.Context) error {
	// Giving up a proposal of the previous process frees the nodes that have promised, see promiseVoid.
	if n := f.meta.Load(); n.Promise != nil && n.Promise.Proposer == n.Node {
		if err := f.meta.Update(func(n *storage.NodeMeta) { n.Promise = nil }); err != nil {
			return err
		}
	}
	var giveUp time.Time // zero until a majority has answered
	for {
		others := f.askListed(ctx)
		if target := joinTarget(others); target != nil {
			return f.join(target)
		}
		if giveUp.IsZero() && len(others)+1 >= election.Quorum(len(f.listed)) {
			giveUp = time.Now().Add(f.pause + f.fullListWait)
		}
		if !giveUp.IsZero() && time.Now().After(giveUp) {
			return f.cannotFound
		}
		if !wait.Sleep(ctx, f.pause) {
			return ctx.Err()
		}
	}
}

// join records in the metadata that this node belongs to the peer's cluster.
func (f *bootstrap) join(target *bootstrapPeer) error {
	if f.standaloneState != nil {
		return f.errLeftOut(target)
	}
	f.log.Info("joining the cluster", "formation", target.Formation, "member", target.Addr)
	return f.meta.Update(func(n *storage.NodeMeta) {
		n.Formation = target.Formation
		n.Generation = target.Generation
		n.Promise = nil
	})
}

// errLeftOut is the error for a node that would lose its standalone state by joining.
func (f *bootstrap) errLeftOut(by *bootstrapPeer) error {
	return fmt.Errorf("this node has the state of a single node in %s (%s), but the cluster was formed without it: %s is part of formation %s; "+
		"nothing was deleted; either remove %s and %s from %s, and this node joins without that state, "+
		"or stop all nodes, take the directory cluster out of the data_dir of each of them and start all together, and the cluster begins with that state",
		f.standaloneState.dir, f.standaloneState.what, by.Addr, by.Formation, standalone.LogFiles, standalone.SnapshotFiles, f.standaloneState.dir)
}

// A node that waits to join logs why, whenever the reason changes and about once a minute, because to
// the service manager it looks successfully started.
const (
	joinWaitPoll     = 2 * time.Second
	joinWaitLogEvery = time.Minute
)

// joinWaitLoop logs what this node waits for, until it is a member or ctx ends.
func (n *Node) joinWaitLoop(ctx context.Context) {
	logged, at, began := "", time.Time{}, time.Now()
	// Wait first, so that a node that joins promptly, as on a restart, logs nothing.
	select {
	case <-n.joined:
	case <-time.After(n.HeartbeatTimeout()):
	case <-ctx.Done():
	}
	for {
		why := ""
		if c := n.core.Load(); c == nil || len(c.servers()) == 0 {
			why = joinWaitReason(n.cfg.Self, n.peerList.Load().peers, n.bootstrap.askListed(ctx))
		}
		if ctx.Err() != nil {
			return
		}
		n.bootstrap.waitReason.store(why)
		switch {
		case why == "" && logged != "":
			n.log.Info("waiting is over: this node is part of the cluster")
			return
		case why == "":
			return
		case why != logged || time.Since(at) >= joinWaitLogEvery:
			level := slog.LevelInfo // no warning yet: the other nodes may just be slow to start
			if time.Since(began) >= joinWaitLogEvery {
				level = slog.LevelWarn
			}
			logged, at = why, time.Now()
			n.log.Log(ctx, level, "not part of a cluster yet: nobody is served here", "why", why)
		}
		if !wait.Sleep(ctx, joinWaitPoll) {
			return
		}
	}
}

// joinWaitReason explains, from the listed nodes' replies, why this node is not a member yet.
func joinWaitReason(self netip.AddrPort, peers []Peer, answers []bootstrapPeer) string {
	var missing, notListing []string
	for _, p := range peers {
		i := slices.IndexFunc(answers, func(s bootstrapPeer) bool { return s.Addr == p.Addr })
		switch {
		case p.Addr == self:
		case i < 0:
			missing = append(missing, p.Addr.Addr().String())
		case answers[i].LostPartner:
			return "one of the two voters was reinstalled, so no quorum can take this node in: " + recoveryAdvice(cmp.Or(answers[i].name, p.Addr.Addr().String()))
		case answers[i].Unlisted:
			notListing = append(notListing, cmp.Or(answers[i].name, p.Addr.Addr().String()))
		}
	}
	switch there := len(answers) + 1; {
	case len(notListing) == 1:
		return fmt.Sprintf("%s does not list this node, %s: write it into `peers` there and reload", notListing[0], self.Addr())
	case len(notListing) > 1:
		return fmt.Sprintf("%s do not list this node, %s: write it into `peers` there and reload", textfmt.And(notListing), self.Addr())
	case there < election.Quorum(len(peers)):
		return fmt.Sprintf("waiting for a majority of the peers: %d of %d are there, no answer from %s, port %d (TCP and UDP)", there, len(peers), textfmt.And(missing), self.Port())
	case len(missing) > 0:
		return fmt.Sprintf("waiting for a leader that takes this node in; no answer from %s, port %d (TCP and UDP)", textfmt.And(missing), self.Port())
	}
	return "waiting for a leader that takes this node in"
}
