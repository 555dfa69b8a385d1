package cluster

import (
	"context"
	"log/slog"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/storage"
	"pen/internal/base/ticks"
	"pen/internal/base/wait"
)

// This file handles a disk that fails, is full or hangs. storage.Health decides when the disk
// counts as failed, and watchDisk polls it. A standby reports that it is ineligible, see
// Self.offeredCapacity. A leader moves the address to another node: by an ordinary transfer while
// raft can still write, see Transfers.applyPolicy, and otherwise by resigning.

// diskProbeIdle is how long the disk may be idle before a probe is written.
const diskProbeIdle = 2 * time.Second

// DiskFault returns why the disk keeps this node from holding the address: a write has failed or
// hung for storage.FaultAfter, or space has run out. It returns nil if the disk is healthy. The
// fault clears by itself.
func (s *Self) DiskFault() error {
	if f := s.store.Health.Fault(time.Now()); f != nil {
		return f
	}
	return nil
}

// watchDisk reports the disk's health to the other nodes, and calls resign while raft is blocked on
// the disk: such a leader can commit nothing, and after the loss of one more node an election might
// be impossible.
func (s *Self) watchDisk(ctx context.Context, resign func(*storage.Fault)) {
	go probeDisk(ctx, s.store) // not waited for: a write may hang in the kernel
	s.store.Health.StartChecks(time.Now())
	defer s.store.Health.StopChecks()
	was := ""
	for {
		if !wait.Sleep(ctx, ticks.Until(s.store.Health.NextCheck())) {
			return
		}
		f, now := s.store.Health.Fault(time.Now()), ""
		if f != nil {
			now = f.Text
		}
		if now != was {
			if was = now; f != nil {
				s.log.Error("disk failed: this node can not hold the address", "reason", f.Text)
			}
			s.core.announce()
		}
		if f != nil && f.Blocked {
			resign(f)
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
func (t *Transfers) resign(ctx context.Context, c *raftCore, f *storage.Fault) {
	l := t.leaders.lease()
	if c.raft.State() != raft.Leader || !l.Valid && !l.Transferring || l.Term <= c.trans.MutedTerm.Load() {
		return
	}
	all := election.Voters(c.raft)
	if !hasMajority(len(all), t.countAbleVoters(c, all)) {
		return
	}
	to, err := t.chooseSuccessor(c, transferPlan{})
	if err != nil {
		return
	}
	t.log.Warn("disk stuck: handing the address over", "reason", f.Text, "member", t.label(to), "term", l.Term)
	_ = t.runTransfer(ctx, c, transferPlan{to: to, why: f.Text, raftBlocked: true}) // it fails only when this node stops
}

// countAbleVoters counts the other voters that answer and whose disk works.
func (t *Transfers) countAbleVoters(c *raftCore, all []string) (able int) {
	for _, id := range all {
		if h := t.peers.get(id); id != c.id && !h.DiskStuck && h.alive() && c.peers.connected(id) {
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
