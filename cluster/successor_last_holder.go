package cluster

import (
	"context"
	"errors"
	"time"

	"pen/cluster/internal/election"
	"pen/cluster/internal/succession"
	"pen/internal/base/wait"
)

// An election is decided by logs and timers, so after a pause of the network any node may win it. The
// winner then normally hands the leadership back to the suspended holder, before it takes anything.

// reunionTime is how much later than the others a node may be heard again after a pause of the network.
// The kernel repeats an ARP or neighbour request only once a second, and the cluster's connections then
// need a retry.
func (t *Transfers) reunionTime(c *raftCore) time.Duration {
	return time.Second + 2*t.timeout.get() + c.elector.DiskDelay()
}

// retransmitTime is how long a lost segment delays a connection on a local network.
const retransmitTime = 250 * time.Millisecond

// reportTime is how long a new leader waits for the report of the last holder.
func (t *Transfers) reportTime(c *raftCore, r election.Reunion) time.Duration {
	switch {
	case r.CutOff:
		return t.reunionTime(c)
	case r.Answered:
		// The last holder reports once it has stored the new term, unless it cannot connect. That
		// takes one sync, and another may already be under way.
		return max(t.timeout.get(), retransmitTime) + 2*c.elector.SlowestSync()
	}
	return 0
}

// markLastHolder sets Suspended or Awaited on the node in others that may have held the addresses
// last, and so may get them back from this leader. It sets nothing after a transfer, in which the
// previous leader has chosen the holder.
func (t *Transfers) markLastHolder(c *raftCore, own ownStatus, others []succession.Node) {
	lead, lease := t.leaders.record.load().own, c.elector.Lease()
	canTransfer := lease.Valid && lease.Term == lead.Term && !c.elector.DiskStuck() && !t.exiting.Load()
	hasHeld := own.lastHeld.Term >= lead.Term || own.fallback != (FallbackStatus{})
	if !canTransfer || hasHeld || election.KindOf(lead.Reason).IsTransfer() {
		return
	}
	// The partner in a pair may have held the addresses in fallback, which own.lastHeld does not
	// record.
	partner, _ := c.partner()
	for i := range others {
		n := &others[i]
		switch p := t.peers.get(n.ID); {
		case p.Term >= lead.Term && !p.holds(): // the node has reported since the election, and holds nothing
			s := p.suspension()
			n.Suspended = s.Term >= own.lastHeld.Term &&
				s.Since.After(own.fallbackEnded) &&
				t.policy.handedBack.load() != tenure{Node: p.hello.Node, Term: s.Term}
		case p.state == peerExited, p.DiskStuck, p.heard() && p.Term == 0: // raft has not started there
		case n.ID == partner, parseID(n.ID) == own.lastHeld.Node:
			n.Awaited = time.Since(lead.since) < t.reportTime(c, c.elector.ReunionWith(n.ID, MaxSuspension))
		}
	}
}

// handBack transfers the leadership to the suspended holder. No node serves meanwhile, so each leader
// tries only once for each suspension. The attempt may fail, as when the holder reaches this node, but
// no majority.
func (t *Transfers) handBack(ctx context.Context, c *raftCore, d succession.Decision) {
	term, held := c.raft.CurrentTerm(),
		tenure{Node: parseID(d.To), Term: t.peers.get(d.To).suspension().Term}
	needless := func() bool { return t.situation(c).Decide() != d }
	t.log.Info("passing the leadership on", "reason", d.Why, "member", t.label(d.To))
	reconnecting, cancel := t.whileRunning(ctx, t.reunionTime(c), errNotConnected)
	defer cancel()
	err := wait.Until(reconnecting, leaderRetry, func() bool {
		return (c.peers.connected(d.To) && c.elector.LogOf(d.To, term).Index > 0) || needless()
	})
	if needless() {
		return
	}
	if err == nil {
		err = t.transferLeadership(ctx, c, transferPlan{to: d.To, why: d.Why, detour: true, needless: needless})
	}
	if errors.Is(err, errCalledOff) || errors.Is(err, errNotLeading) {
		return
	}
	if err != nil {
		t.log.Warn("passing the leadership on failed", "err", err)
	}
	t.policy.handedBack.store(held)
	t.core.changed.Send()
}
