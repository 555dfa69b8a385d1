package cluster

import (
	"time"

	"github.com/hashicorp/raft"

	"pen/cluster/internal/election"
	"pen/cluster/internal/transport"
)

// nodeReport is what a node says of itself now and then, and at once when something
// of it changes. What is missing was said by an older version.
type nodeReport struct {
	Applied         uint64                 `json:"applied"`
	Eligible        bool                   `json:"eligible"`           // it could hold every address
	Capacity        int                    `json:"capacity,omitempty"` // how many it could hold
	Why             string                 `json:"why,omitempty"`      // not every one
	CapacityMoves   election.CapacityMoves `json:"gains,omitempty"`
	Leased          bool                   `json:"leased,omitempty"` // its lease is valid
	Rank            *election.Rank         `json:"rank,omitempty"`   // newer than that of its hello
	RemovedBy       string                 `json:"out,omitempty"`    // it was removed, and by whom
	DiskStuck       bool                   `json:"broken,omitempty"` // raft there waits for its disk: it can not vote
	Leadership      *leadership            `json:"lead,omitempty"`   // of a leader
	Holder          *holderStatusJSON      `json:"facts,omitempty"`
	Fallback        *fallbackStatusJSON    `json:"alone,omitempty"` // it holds the address without a quorum
	FallbackEnabled bool                   `json:"falls,omitempty"` // it would, when it hears nobody
	// ReleasesEarly tells that without a quorum it lets go of the address as early as
	// FallbackHoldTime has it.
	ReleasesEarly bool `json:"prompt,omitempty"`
	// Timing is newer than the heartbeat timeout of its hello; nil: the released version does not say.
	Timing *election.Timing `json:"timing,omitempty"`
}

// HolderStatus is what the holder of the address says of itself for the status of all
// nodes.
type HolderStatus struct {
	Holding         bool          // it answers for the address
	Since           time.Time     // when that last changed
	Unreplicated    int           // clients that the others do not know yet
	UnreplicatedAge time.Duration // how long the oldest of them has waited
	// Missing is an interface on which a node that stands by hears others, and misses the
	// holder; empty: none.
	Missing string
}

// holderStatusJSON is HolderStatus on the wire: clocks differ, so times are ages.
type holderStatusJSON struct {
	Holding        bool   `json:"holding,omitempty"`
	SinceMS        int64  `json:"since_ms,omitempty"` // so long ago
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

// unpack reads what a node has said, at the time at which it was heard.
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

// SetHolderStatus says what the others should show of this node. Whether it holds the
// address they hear at once, the figures within half a second.
func (n *Node) SetHolderStatus(h HolderStatus) {
	n.mu.Lock()
	turned := n.holder.Holding != h.Holding || n.holder.Missing != h.Missing
	n.holder = h
	n.mu.Unlock()
	if c := n.core.Load(); c != nil && turned {
		c.peers.pushReport()
	}
}

// capacity is what a report says of it.
func (n nodeReport) capacity() election.Capacity {
	return election.Capacity{All: n.Eligible, Addresses: n.Capacity}
}

// report is what this node says of itself.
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
	o.Fallback, o.FallbackEnabled, o.ReleasesEarly = n.fallback.pack(time.Now()), n.fallbackEnabled, true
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

// onReport notes what another node says of itself. Whoever has the key could say anything: what
// people will read is made fit for that. It reports whether this node counts from now on with no
// longer heartbeat timeout of the other than the report has.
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
		n.signalChange()
	}
	return counts
}
