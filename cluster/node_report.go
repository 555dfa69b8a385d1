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
	n.mu.Lock()
	turned := n.holder.Holding != h.Holding || n.holder.Missing != h.Missing
	n.holder = h
	n.mu.Unlock()
	if c := n.core.Load(); c != nil && turned {
		c.peers.pushReport()
	}
}

// capacity returns the reported capacity.
func (n nodeReport) capacity() election.Capacity {
	return election.Capacity{All: n.Eligible, Addresses: n.Capacity}
}

// report builds this node's current report.
func (n *Node) report() nodeReport {
	k := n.core.Load()
	self := n.peerList.Load().self
	o := nodeReport{Rank: &election.Rank{Witness: self.Witness, Priority: self.Priority}}
	leads := false
	if k != nil {
		o.Applied, o.Leased = k.raft.AppliedIndex(), k.elector.Lease().Valid
		leads, o.Timing = k.raft.State() == raft.Leader, k.elector.Timing()
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	o.Fallback, o.FallbackEnabled, o.KeepsToHoldTime = n.fallback.pack(time.Now()), n.fallbackEnabled, true
	o.RemovedBy = n.removedBy
	c, why := n.ownCapacity()
	if n.impaired != "" && !c.IsZero() {
		c, why = election.Capacity{}, n.impaired
	}
	if f := n.store.Health.Fault(time.Now()); f != nil {
		c, why, o.DiskStuck = election.Capacity{}, f.Text, f.Blocked
	}
	o.Eligible, o.Capacity, o.Why = c.All, c.Addresses, transport.ReasonText(why)
	o.Holder, o.CapacityMoves = n.holder.pack(time.Now()), n.capacityMoves.ForReport(time.Now())
	if leads && n.leaders.own.Term > 0 {
		l := n.leaders.own
		l.AgoMS = time.Since(l.since).Milliseconds()
		for _, s := range k.raft.GetConfiguration().Configuration().Servers {
			l.Members = append(l.Members, parseID(s.ID))
		}
		o.Leadership = &l
	}
	return o
}

// onReport records another node's report. Its texts are sanitised, since any holder of the key can
// send anything. The result confirms the report's heartbeat timeout: from now on this node assumes
// no longer one for that peer.
func (n *Node) onReport(h transport.Hello, o nodeReport) (counts bool) {
	o.Why = transport.ReasonText(o.Why)
	if o.Leadership != nil {
		o.Leadership.Reason = transport.ReasonText(o.Leadership.Reason)
	}
	o.RemovedBy = transport.ReasonText(o.RemovedBy)
	if o.Rank != nil {
		h.Witness, h.Priority = o.Rank.Witness, int32(o.Rank.Priority)
		if c := n.core.Load(); c != nil {
			c.elector.RecordPeer(h)
		}
	}
	if c := n.core.Load(); c != nil && o.Timing != nil {
		if counts = c.elector.RecordTiming(h, *o.Timing); counts {
			h.Heartbeat = o.Timing.Heartbeat
		}
	}
	n.mu.Lock()
	p, now := n.peers[h.Node], time.Now()
	was := p.peerReport
	p.peerReport = peerReport{o, h, now, readySince(was, h.Boot, o.Eligible, now)}
	n.peers[h.Node] = p
	n.capacityMoves = n.capacityMoves.Merge(o.CapacityMoves, now)
	n.leaders.explain(h.Node.String(), o.Leadership, now)
	n.mu.Unlock()
	if o.Leadership != nil && o.Leadership.Applied > 0 {
		n.onLeaderApplied(o.Leadership.Applied)
	}
	if !was.heard() || was.Eligible != o.Eligible || was.Capacity != o.Capacity || was.Leased != o.Leased || was.hello.Witness != h.Witness || was.hello.Priority != h.Priority ||
		(was.Fallback == nil) != (o.Fallback == nil) {
		n.changed.Send()
	}
	return counts
}
