package cluster

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/internal/ticks"
	"pen/internal/wait"
)

// This file handles a disk that fails, is full or hangs. storage.Health decides when the disk
// counts as failed, and watchDisk polls it. A standby becomes ineligible and reports that to the
// others. A leader moves the address to another node: by an ordinary transfer while raft can still
// write, see applyTransferPolicy, and otherwise by resigning.

// diskProbeIdle is how long the disk may be idle before a probe is written.
const diskProbeIdle = 2 * time.Second

// DiskFault returns why the disk keeps this node from holding the address: a write has failed or
// hung for two seconds, or space has run out. It returns nil if the disk is healthy. The fault
// clears by itself.
func (n *Node) DiskFault() error {
	if f := n.store.Health.Fault(time.Now()); f != nil {
		return f
	}
	return nil
}

// watchDisk reports the disk's health to the other nodes, and resigns when raft is blocked on the
// disk: such a leader can commit nothing, and after the loss of one more node an election might be
// impossible.
func (n *raftNode) watchDisk(ctx context.Context) {
	go probeDisk(ctx, n.store) // not waited for: a write may hang in the kernel
	n.store.Health.StartChecks(time.Now())
	defer n.store.Health.StopChecks()
	was := ""
	for {
		if !wait.Sleep(ctx, ticks.Until(n.store.Health.NextCheck())) {
			return
		}
		f, now := n.store.Health.Fault(time.Now()), ""
		if f != nil {
			now = f.Text
		}
		if now != was {
			if was = now; f != nil {
				n.log.Error("disk failed: this node can not hold the address", "reason", f.Text)
			}
			n.announce()
		}
		if f != nil && f.Blocked {
			n.resign(ctx, f)
		}
	}
}

func probeDisk(ctx context.Context, s *storage.Store) {
	for {
		s.Health.Probe(s.Disk, filepath.Join(s.Path, storage.ProbeName), diskProbeIdle)
		if !wait.Sleep(ctx, ticks.Until(diskProbeIdle/2)) {
			return
		}
	}
}

// resign transfers the address while raft is blocked on the disk. It does nothing if the other
// nodes are no majority or there is no successor: a holder that can not commit is better than none.
func (n *raftNode) resign(ctx context.Context, f *storage.Fault) {
	l := n.Lease()
	if n.core.raft.State() != raft.Leader || !l.Valid && !l.Transferring || l.Term <= n.core.trans.MutedTerm.Load() {
		return
	}
	all := election.Voters(n.core.raft)
	if !hasMajority(len(all), n.countAbleVoters(all)) {
		return
	}
	to, err := n.chooseSuccessor("")
	if err != nil {
		return
	}
	n.log.Warn("disk stuck: handing the address over", "reason", f.Text, "member", n.label(to), "term", l.Term)
	_ = n.runTransfer(ctx, transferPlan{to: to, why: f.Text, raftBlocked: true}) // it fails only when this node stops
}

// countAbleVoters counts the other voters that answer and whose disk works.
func (n *raftNode) countAbleVoters(all []string) (able int) {
	for _, id := range all {
		if h := n.peers.get(id); id != n.core.id && !h.DiskStuck && h.alive() && n.core.peers.connected(id) {
			able++
		}
	}
	return able
}

// warnUnsaved logs the error, if any, of a metadata update that the node can go on without.
func warnUnsaved(log *slog.Logger, err error) {
	if err != nil {
		log.Warn("node.json could not be written", "err", err)
	}
}
