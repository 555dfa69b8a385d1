package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
)

// nodeReport is the status that a node sends to its peers, periodically and whenever it changes.
// Older versions omit some fields.
type nodeReport struct {
	Applied         uint64                 `json:"applied"`
	Eligible        bool                   `json:"eligible"`           // it could hold every address
	Capacity        int                    `json:"capacity,omitempty"` // how many it could hold
	Why             string                 `json:"why,omitempty"`      // why not all
	CapacityMoves   election.CapacityMoves `json:"gains,omitempty"`
	Leased          bool                   `json:"leased,omitempty"` // its lease is valid
	Rank            *election.Rank         `json:"rank,omitempty"`   // supersedes that in its hello
	RemovedBy       string                 `json:"out,omitempty"`    // it was removed, and by whom
	DiskStuck       bool                   `json:"broken,omitempty"` // its raft is blocked on the disk and can not vote
	Leadership      *leadership            `json:"lead,omitempty"`   // of a leader
	Holder          *holderStatusJSON      `json:"facts,omitempty"`
	Fallback        *fallbackStatusJSON    `json:"alone,omitempty"` // it holds the address without a quorum
	FallbackEnabled bool                   `json:"falls,omitempty"` // fallback is configured
	// KeepsToHoldTime is set by versions that keep to FallbackHoldTime.
	KeepsToHoldTime bool `json:"prompt,omitempty"`
	// Timing supersedes the heartbeat timeout in its hello; nil: an older version.
	Timing *election.Timing `json:"timing,omitempty"`
}

// ownStatus is what the daemon, or the leader, has said about this node. Its report is built from
// it.
type ownStatus struct {
	capacity         election.Capacity // see SetCapacity
	ineligibleReason string            // why capacity is not all addresses
	impaired         string            // see SetImpaired
	holder           HolderStatus
	fallback         FallbackStatus
	fallbackEnabled  bool
	removedBy        string    // who has removed this node; empty: nobody
	removedAt        time.Time // when this node learned of its removal
}

// HolderStatus is what a node reports about holding the address, for the cluster's status.
type HolderStatus struct {
	Holding         bool          // it answers for the address
	Since           time.Time     // when that last changed
	Unreplicated    int           // clients that are not replicated yet
	UnreplicatedAge time.Duration // how long the oldest of them has waited
	// Missing names an interface on which this standby hears other nodes but not the holder; empty:
	// none.
	Missing string
}

// holderStatusJSON is HolderStatus on the wire: clocks differ, so times are ages.
type holderStatusJSON struct {
	Holding        bool   `json:"holding,omitempty"`
	SinceMS        int64  `json:"since_ms,omitempty"` // an age
	Unreplicated   int64  `json:"unreplicated,omitempty"`
	UnreplicatedMS int64  `json:"unreplicated_ms,omitempty"`
	Missing        string `json:"missing,omitempty"`
}

func (h HolderStatus) pack(now time.Time) *holderStatusJSON {
	if h == (HolderStatus{}) {
		return nil
	}
	o := &holderStatusJSON{Holding: h.Holding, Unreplicated: int64(h.Unreplicated), UnreplicatedMS: h.UnreplicatedAge.Milliseconds(), Missing: transport.ReasonText(h.Missing)}
	if !h.Since.IsZero() {
		o.SinceMS = max(now.Sub(h.Since).Milliseconds(), 1)
	}
	return o
}

// unpack converts ages to times, relative to when the report was received.
func (h *holderStatusJSON) unpack(at time.Time) HolderStatus {
	if h == nil {
		return HolderStatus{}
	}
	o := HolderStatus{Holding: h.Holding, Unreplicated: int(min(max(h.Unreplicated, 0), 1<<31-1)), UnreplicatedAge: election.AgeOf(h.UnreplicatedMS), Missing: transport.ReasonText(h.Missing)}
	if h.SinceMS > 0 {
		o.Since = at.Add(-election.AgeOf(h.SinceMS))
	}
	return o
}

// SetHolderStatus sets what the other nodes show for this one. Changes of Holding and Missing are
// sent at once, the figures within half a second.
func (n *Node) SetHolderStatus(h HolderStatus) {
	was := n.own.update(func(s *ownStatus) { s.holder = h }).holder
	if c := n.core.Load(); c != nil && (was.Holding != h.Holding || was.Missing != h.Missing) {
		c.peers.pushReport()
	}
}

// capacity returns the reported capacity.
func (n nodeReport) capacity() election.Capacity {
	return election.Capacity{All: n.Eligible, Addresses: n.Capacity}
}

// report builds this node's current report.
func (n *Node) report() nodeReport {
	own, now := n.own.load(), time.Now()
	o := nodeReport{
		Rank: new(n.peerList.Load().rank()), RemovedBy: own.removedBy, Holder: own.holder.pack(now),
		Fallback: own.fallback.pack(now), FallbackEnabled: own.fallbackEnabled, KeepsToHoldTime: true,
		CapacityMoves: n.transfers.capacityMoves.load().ForReport(now),
	}
	c, why := n.ownCapacity(own)
	if own.impaired != "" && !c.IsZero() {
		c, why = election.Capacity{}, own.impaired
	}
	if f := n.store.Health.Fault(now); f != nil {
		c, why, o.DiskStuck = election.Capacity{}, f.Text, f.Blocked
	}
	o.Eligible, o.Capacity, o.Why = c.All, c.Addresses, transport.ReasonText(why)
	k := n.core.Load()
	if k == nil {
		return o
	}
	o.Applied, o.Leased, o.Timing = k.raft.AppliedIndex(), k.elector.Lease().Valid, k.elector.Timing()
	if l := n.leaders.load().own; k.raft.State() == raft.Leader && l.Term > 0 {
		l.AgoMS = time.Since(l.since).Milliseconds()
		for _, s := range k.servers() {
			l.Members = append(l.Members, parseID(s.ID))
		}
		o.Leadership = &l
	}
	return o
}

// onReport records another node's report. Its texts are sanitised, since any holder of the key can
// send anything. The result confirms the report's heartbeat timeout: from now on this node assumes
// no longer one for that peer.
func (n *raftNode) onReport(h transport.Hello, o nodeReport) (counts bool) {
	o.Why, o.RemovedBy = transport.ReasonText(o.Why), transport.ReasonText(o.RemovedBy)
	if o.Leadership != nil {
		o.Leadership.Reason = transport.ReasonText(o.Leadership.Reason)
	}
	if o.Rank != nil {
		h.Witness, h.Priority = o.Rank.Witness, int32(o.Rank.Priority)
		n.core.elector.RecordPeer(h)
	}
	if counts = o.Timing != nil && n.core.elector.RecordTiming(h, *o.Timing); counts {
		h.Heartbeat = o.Timing.Heartbeat
	}
	now := time.Now()
	n.transfers.capacityMoves.update(func(m *election.CapacityMoves) { *m = m.Merge(o.CapacityMoves, now) })
	was := n.peers.record(h, o, now)
	n.leaders.update(func(l *leaders) { l.explain(h.Node.String(), o.Leadership, now) })
	if o.Leadership != nil && o.Leadership.Applied > 0 {
		n.replica.onLeaderApplied(o.Leadership.Applied)
	}
	if !was.heard() || was.capacity() != o.capacity() || was.Leased != o.Leased || was.hello.Witness != h.Witness || was.hello.Priority != h.Priority ||
		(was.Fallback == nil) != (o.Fallback == nil) {
		n.changed.Send()
	}
	return counts
}
