package cluster

import (
	"context"
	"slices"
	"time"

	"pen/cluster/internal/election"
)

// A leader that holds nothing may be cut off from the only node that could. It then passes the
// leadership to a voter that hears that node. Passing it on blindly would never end while no node
// can hold the addresses.

// detourReason is the reason of such a transfer. The next leader acts on it, see succeedsHolder.
const detourReason = "the leader does not reach a possible holder"

// survey returns the other voters that this node does not hear, and those that it hears and that
// may be able to hold addresses. One without settings cannot tell until it has a leader.
func (t *peerTable) survey(c *raftCore) (unheard, prospects []ID) {
	for _, id := range election.Voters(c.raft) {
		switch p := t.get(id); {
		case id == c.id:
		case !p.alive():
			unheard = append(unheard, parseID(id))
		case p.couldHold() && p.Standing != Failing, p.Why == NoSettings:
			prospects = append(prospects, p.hello.Node)
		}
	}
	return unheard, prospects
}

// detour returns a voter that hears a possible holder which this leader does not, or "".
func (t *Transfers) detour(c *raftCore) string {
	unheard, _ := t.peers.survey(c)
	hidden := func(id ID) bool { return slices.Contains(unheard, id) && !t.replica.view().Drained(id.String()) }
	for _, id := range election.Voters(c.raft) {
		if p := t.peers.get(id); p.alive() && !p.DiskStuck && slices.ContainsFunc(p.Prospects, hidden) {
			return id
		}
	}
	return ""
}

// witnessRelief returns a voter that serves without a lease, if this leader is a witness, or "". In
// such a cluster the leader orders the certificates, which a witness does not. It waits while there
// are prospects, for which a detour would bring the leadership back.
func (t *Transfers) witnessRelief(c *raftCore) string {
	if _, prospects := t.peers.survey(c); len(prospects) > 0 || !t.self.peerList.Load().self.Witness {
		return ""
	}
	for _, id := range election.Voters(c.raft) {
		if p := t.peers.get(id); p.alive() && (p.Why == Anycasts || p.Why == noVIP) {
			return id
		}
	}
	return ""
}

// takeDetour transfers the leadership once there has been a detour for the lifetime of a report:
// nodes do not notice at the same moment that another has died or returned.
func (t *Transfers) takeDetour(ctx context.Context, c *raftCore) {
	p, to, now := &t.policy, t.detour(c), time.Now()
	why := detourReason
	if to == "" {
		to, why = t.witnessRelief(c), RoleWitness
	}
	if to == "" {
		return
	}
	if now.Sub(p.detourSeen) > reportInterval+t.timeout.get() {
		p.detourSince = now
	}
	if p.detourSeen = now; now.Sub(p.detourSince) < reportLifetime {
		return
	}
	p.detourSeen = time.Time{}
	plan := transferPlan{to: to, why: why, detour: true, needless: func() bool { return !t.holdsNothing() }}
	t.log.Info("passing the leadership on", "reason", plan.why, "member", t.label(to))
	if err := t.transferLeadership(ctx, c, plan); err != nil {
		t.log.Warn("passing the leadership on failed", "err", err)
	}
}
