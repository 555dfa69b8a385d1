// Package holder decides when this node answers for the virtual addresses, and orders the steps of
// taking and releasing them. Owner combines the parts: Holder follows the lease from term to term,
// Fallback supplies leases when a two-node cluster has no quorum, and Readiness says how many
// addresses this node could hold. An Announcer brings the traffic to this node.
//
// Which node holds the addresses is decided in package cluster: by an election, or for a transfer in
// cluster/successor.go.
package holder

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/proxy"
	"pen/vip"
)

// Leases is what a holder needs of the cluster.
type Leases interface {
	Lease() cluster.Lease
	Changed() <-chan struct{}
	LeaseRenewed() <-chan struct{}
	AnnounceRelease(term uint64)
}

// traffic is what a holder needs of the data plane.
type traffic interface {
	SetMode(proxy.Mode)
	RelayUntil(time.Time)
}

// Holder holds the addresses and serves clients while the lease is valid, then undoes both in
// reverse order, the address first. It runs one term at a time, and never waits for raft's log.
type Holder struct {
	Leases
	Address Announcer
	Traffic traffic
	Log     *slog.Logger

	HeartbeatTimeout func() time.Duration // returns the current value, which a reload can change
	// Eligible reports whether this node may take the addresses now.
	Eligible func() bool
	// Mandatory returns why this node may not even keep the addresses that it holds. It is checked at
	// each change and renewal of the lease. If Mandatory is nil, the node may always keep them.
	Mandatory Condition
	// NewLeader reports whether another node leads by now, in a later term.
	NewLeader func(term uint64) bool
	// SuccessorHolds reports whether the leader of a later term holds the addresses.
	SuccessorHolds func(term uint64) bool
	// SuccessorTakes reports whether the leader of a later term has taken the addresses, or can be
	// expected to.
	SuccessorTakes func(term uint64) bool
	// Superseded reports whether another node has held the addresses during a suspension.
	Superseded func(cluster.Suspension) bool
	// Resigning reports whether this process is about to end.
	Resigning func() bool
	// Unfenced is set if the kernel holds no virtual address, as when a provider translates it. The
	// connections of a suspension then still get their packets.
	Unfenced bool
	// Continues reports whether the lease of term after follows the lease of term before without a
	// break. If Continues is nil, every new term is a break.
	Continues func(before, after uint64) bool
	// BeforeServe is called when a term begins, before clients are served; may be nil.
	BeforeServe func(term uint64)
	// Drain keeps the connections after a transfer; nil: they are reset.
	Drain Drain
	// OnLease is called whenever the Holder sets or extends the time until which this node serves; may be nil.
	OnLease func()
	// OnEvent is called when a term begins, is ending, and has ended.
	OnEvent func(e Event, term uint64)
	// OnChange is called when overdue is set, and when a suspension begins, is superseded or is given up.
	OnChange func()

	// overdue says that a transfer has not ended within a heartbeat timeout. The successor may
	// have failed, and this node may be the only other one that can hold the addresses.
	overdue atomic.Bool

	released    uint64    // the last term whose release was announced
	heldUntil   time.Time // the deadline that hold last set; long before the suspension if the process was frozen
	suspensions suspensions
}

// Run goes from term to term until ctx ends. The last term has then been undone.
func (h *Holder) Run(ctx context.Context) {
	defer h.abandon("this node stops")
	for ctx.Err() == nil {
		term, ok := h.awaitTerm(ctx, func(s AnnouncerState) bool { return s.Clear })
		for ok {
			var drains bool
			if term, drains = h.runTerm(ctx, term); !drains {
				break
			}
			term, ok = h.drain(ctx, term)
		}
	}
}

// EligibilityPoll returns how often a leader without the addresses checks whether it may take them.
func EligibilityPoll(heartbeatTimeout time.Duration) time.Duration { return heartbeatTimeout / 4 }

// awaitTerm waits until this node may take the addresses, and returns the term. It returns false
// if ctx ends first, or if a suspension has turned into a drain and that drain is over.
// silent reports whether this node has stopped attracting traffic, and so may release a term.
func (h *Holder) awaitTerm(ctx context.Context, silent func(AnnouncerState) bool) (term uint64, ok bool) {
	for ctx.Err() == nil {
		changed := h.Changed()
		l := h.Lease()
		if l.Valid && l.CaughtUp && h.Eligible() && h.hasLease() { // read the lease again: a transfer may have begun during Eligible
			return l.Term, true
		}
		if s := h.Suspension(); !s.IsZero() && h.followSuspension(ctx, s, l) {
			return h.drain(ctx, s.Term)
		}
		// A leader without the addresses has nothing to stop, so its transfer need not wait for the
		// lease to expire.
		if l.Transferring && l.Term > h.released && silent(h.Address.State()) {
			h.release(l.Term)
		}
		var look <-chan time.Time
		if l.Valid || !h.Suspension().IsZero() { // poll: Changed signals neither a change of Eligible nor the end of a time limit
			look = time.After(EligibilityPoll(h.HeartbeatTimeout()))
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-look:
		}
	}
	return 0, false
}

// termEnd is why a term ends.
type termEnd uint8

const (
	endLost     termEnd = iota // the lease is over
	endTransfer                // the leadership is being transferred to another node
	endStop                    // this process ends
	endBarred                  // this node may not keep the addresses; the lease goes on
)

// runTerm holds the addresses for one term, and for the terms that follow it without a break. It returns
// the last of those terms, and whether a drain has begun.
func (h *Holder) runTerm(ctx context.Context, term uint64) (last uint64, drains bool) {
	if !h.suspensions.superseded.IsZero() { // after another holder, only Drain.Rejoin can tell which connections are still good
		h.abandon(whySuperseded)
	}
	if h.BeforeServe != nil {
		h.BeforeServe(term)
	}
	h.Traffic.SetMode(proxy.Serving)
	h.OnEvent(TermBegan, term)
	h.resume(term)
	why, term := h.renew(ctx, term)
	switch why {
	case endLost:
		h.leaseLost(ctx, term)
	case endTransfer:
		drains = h.transfer(ctx, term)
	case endStop:
		h.stop(term)
	case endBarred:
		h.withdraw(term)
	}
	if h.Drain != nil && !drains {
		h.Drain.CallOff()
	}
	h.OnEvent(TermEnded, term)
	h.overdue.Store(false)
	return term, drains
}

// renew keeps the addresses for as long as the lease of that term is valid, or a lease that follows it
// without a break. It returns why holding has ended, and in which term.
func (h *Holder) renew(ctx context.Context, term uint64) (termEnd, uint64) {
	renew := time.NewTimer(0)
	defer renew.Stop()
	for {
		changed := h.Changed()
		switch l := h.Lease(); {
		case h.barred():
			return endBarred, term
		case l.Term == term && l.Transferring:
			return endTransfer, term
		case l.Valid && l.Term != term && h.Continues != nil && h.Continues(term, l.Term):
			h.Log.Info("holding goes on", "term", l.Term, "before", term)
			term = l.Term
			continue
		case l.Term != term || !l.Valid:
			return endLost, term
		default:
			h.hold(vip.Desired{Hold: true, Until: l.Until, Answer: true, Term: term})
			// Poll faster as an unrenewed lease nears expiry: Fallback may turn it into a grant
			// just before.
			renew.Reset(max(time.Until(l.Until)/2, time.Millisecond))
		}
		select {
		case <-ctx.Done():
			return endStop, term
		case <-changed:
		case <-h.LeaseRenewed():
		case <-renew.C:
		}
	}
}

// hold accepts the clients' packets, and relays their bytes to the servers, both until d.Until.
func (h *Holder) hold(d vip.Desired) {
	h.Address.SetDesired(d)
	h.Traffic.RelayUntil(d.Until)
	h.heldUntil = d.Until
	if h.OnLease != nil {
		h.OnLease()
	}
}

// waitVIP waits until the addresses' state satisfies done. It gives up after Delays.Transfer; the
// Announcer then stops by itself when the lease ends.
func (h *Holder) waitVIP(done func(AnnouncerState) bool) {
	late := time.NewTimer(h.Address.Delays().Transfer)
	defer late.Stop()
	for {
		changed := h.Address.Changed()
		if done(h.Address.State()) {
			return
		}
		select {
		case <-changed:
		case <-late.C:
			h.Log.Error("virtual addresses not in the expected state", "state", h.Address.State())
			return
		}
	}
}

// hasLease reports whether this node has a valid lease, of any term.
func (h *Holder) hasLease() bool { l := h.Lease(); return l.Valid }

func (h *Holder) pollInterval() time.Duration { return h.HeartbeatTimeout() / 40 }

// waitFor polls done until it is true or ctx ends, but no longer than most.
func (h *Holder) waitFor(ctx context.Context, most time.Duration, done func() bool) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	_ = wait.Until(ctx, h.pollInterval(), done) // callers look at the state themselves
}

// transfer hands the addresses to a successor. This node first stops answering ARP and neighbour
// discovery, then the successor claims the addresses. Clients that still reach this node meanwhile
// are served or reset, never silently dropped. It reports whether a drain has begun.
func (h *Holder) transfer(ctx context.Context, term uint64) (drains bool) {
	h.OnEvent(TermEnding, term)
	h.stopAnswering(term)
	h.release(term)
	released := time.Now()
	regained := func() bool {
		if time.Since(released) >= h.HeartbeatTimeout() && !h.overdue.Swap(true) {
			h.OnChange()
		}
		return h.hasLease()
	}
	// Wait even during shutdown. On a busy machine the successor may lead for a long time before it
	// has the addresses.
	h.waitFor(context.WithoutCancel(ctx), h.Address.Delays().Transfer, func() bool {
		return regained() || h.SuccessorHolds(term) || h.barred()
	})
	if !h.hasLease() && !h.barred() {
		time.Sleep(h.Address.Delays().Announce)
		if h.Drain != nil && h.beginDrain(ctx, h.Drain.Begin, regained) {
			return true
		}
	}
	if h.hasLease() && !h.barred() {
		h.suspend(term)
		return false // the transfer failed; connections are unaffected
	}
	h.overdue.Store(false)
	if over := h.SuccessorTakes(term) || h.Resigning(); (over && h.Address.State().Connected) || h.barred() {
		h.withdraw(term)
	} else { // nobody has taken over, or no reset would arrive; this node may hold again in a moment
		h.removeAddrs(term)
		h.suspend(term)
	}
	return false
}

// stop gives the addresses up because this process ends, and no other node has taken them.
func (h *Holder) stop(term uint64) {
	h.stopAnswering(term)
	h.resetConns(term)
	h.removeAddrs(term)
	h.release(term)
}

// barred reports whether this node may not keep the addresses.
func (h *Holder) barred() bool { return h.Mandatory != nil && h.Mandatory() != nil }

// withdraw gives the addresses up whether or not another node takes them. It announces no release:
// a released term never has a lease again, and this node may be the first to meet Mandatory again.
func (h *Holder) withdraw(term uint64) {
	h.resetConns(term)
	h.removeAddrs(term)
}

// release tells the cluster that this node will not answer for the addresses in the rest of the term.
func (h *Holder) release(term uint64) {
	h.released = term
	h.AnnounceRelease(term)
}

// stopAnswering stops answering ARP and neighbour discovery. Packets are still accepted.
func (h *Holder) stopAnswering(term uint64) {
	h.hold(vip.Desired{
		Hold:  true,
		Until: time.Now().Add(h.Address.Delays().Transfer + h.HeartbeatTimeout()),
		Term:  term,
	})
	h.waitVIP(func(s AnnouncerState) bool { return !s.Answering })
}

// resetConns resets all connections. Call it before removeAddrs: the resets reach the clients only
// while the addresses are here.
func (h *Holder) resetConns(term uint64) {
	h.OnEvent(TermEnding, term)
	h.renewFence()
	h.Traffic.SetMode(proxy.Standby)
}

// renewFence reopens a fence that has expired during a pause of this process, if the last Desired still
// allows that. A reset is sent only once, so a client that only reads would never learn of one that the
// fence has dropped.
func (h *Holder) renewFence() {
	ctx, cancel := context.WithTimeout(context.Background(), h.HeartbeatTimeout())
	defer cancel()
	optional[Fence](h.Address).RenewFence(ctx)
}

// removeAddrs stops relaying, removes the addresses, and waits until they are gone.
func (h *Holder) removeAddrs(term uint64) {
	h.Address.SetDesired(vip.Desired{Term: term})
	h.Traffic.RelayUntil(time.Now())
	h.waitVIP(func(s AnnouncerState) bool { return s.Clear })
}
