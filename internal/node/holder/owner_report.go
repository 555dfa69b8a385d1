package holder

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"pen/cluster"
	"pen/internal/base/ticks"
	"pen/vip"
)

// Status is what an Owner shows to operators.
type Status struct {
	Readiness
	Published cluster.HolderStatus // what this node reports to the other nodes
	// KeepReason is why this node keeps the addresses although it does not reach some servers or clients.
	KeepReason string
	// ServerMoves and ClientMoves count the moves away from this node because it did not reach servers,
	// and because it did not reach clients.
	ServerMoves, ClientMoves uint64
	// Resumed counts the suspensions that ended with a new term, Expired those that reached their time limit.
	Resumed, Expired uint64
	Fallback         *FallbackStatus // nil: fallback is neither enabled nor in use
	Anycast          *AnycastStatus  // nil: there are no anycast addresses
}

// FallbackStatus is what a node of a pair has decided to do without the other one.
type FallbackStatus struct {
	cluster.Decision
	Count     uint64 // grants that lasted long enough to be logged
	ClaimedBy string // see Fallback.ClaimedBy
}

// Status returns the current status.
func (o *Owner) Status() Status {
	s := Status{
		Readiness: o.readiness(), Published: o.holderStatus(), KeepReason: o.monitor.KeepReason(),
		ServerMoves: o.monitor.ServerMoves.Load(), ClientMoves: o.monitor.ClientMoves.Load(),
		Resumed: o.holder.suspensions.resumed.Load(), Expired: o.holder.suspensions.expired.Load(),
	}
	if o.anycast != nil {
		s.Anycast = o.anycast.status()
	}
	if o.HasAddresses() && (o.fallback.Enabled() || s.Role.Fallback) {
		s.Fallback = &FallbackStatus{ClaimedBy: o.fallback.ClaimedBy()}
		s.Fallback.Decision, s.Fallback.Count = o.fallback.Status()
	}
	return s
}

// SettingsKnown records that this node knows the cluster's settings. Until then the node holds nothing.
func (o *Owner) SettingsKnown() {
	if o.HasAddresses() && !o.Role().KnowsSettings() {
		o.monitor.Joined()
	}
	o.roles.Handle(SettingsKnown, 0)
	o.Recheck() // report at once, or else a node that reports a moment earlier gets the addresses
}

// Impairment returns the function with which the named source sets its reason why this node should leave
// the addresses to another node that can hold as many. An empty reason clears the source's impairment.
func (o *Owner) Impairment(source string) func(why string) { return o.impairments.Source(source) }

// StandBackFor is like Impairment, but for a reason that is no fault: the node's role stays Standby.
func (o *Owner) StandBackFor(source string) func(why string) {
	return o.impairments.Source(sourceStandBack + " for " + source)
}

// onlyStandsBack reports whether this node would be eligible but for reasons set through StandBackFor.
func (o *Owner) onlyStandsBack(r Readiness) bool {
	if r.Impaired.Cause == "" || o.impairments.hasFault() {
		return false
	}
	r.Impaired = cluster.Impairment{}
	return r.Eligible()
}

// Recheck evaluates the conditions now, and reports this node's fitness to the cluster.
func (o *Owner) Recheck() {
	o.reportReadiness()
	o.changed.Send()
}

func (o *Owner) reportReadiness() Readiness {
	o.reporting.Lock()
	defer o.reporting.Unlock()
	o.impairments.set(sourceServices, o.serviceImpairment())
	r, f := o.readiness(), cluster.Unable(cluster.NoVIP)
	switch {
	case o.HasAddresses() && o.resigning.Load() && !r.Role.State.InTerm():
		f = cluster.Unable(cluster.Stopping) // even before the role is Stopping, or else an impaired successor would hand the addresses back
	case o.HasAddresses():
		f = r.unimpaired()
	case o.anycast != nil:
		f = o.followReadiness(r)
	}
	f.ServiceFaults = o.services.count
	o.self.SetFitness(f)
	return r
}

func (o *Owner) readiness() Readiness {
	r := Readiness{
		Role: o.Role(), Behind: o.node.ApplyLag(), Disk: o.self.DiskFault(), Impaired: o.self.Impairment(),
		Problems: slices.Clip(o.announcer.State().Problems), Overdue: o.holder.overdue.Load() && !o.resigning.Load(),
	}
	if !o.holder.reclaim().IsZero() || o.Role().Holds() { // the hold-down of a flapping link prevents a move here, and must not cause one
		r = r.withoutHoldDown()
	}
	var lacking []netip.Addr
	r.Addresses, lacking = o.addresses.count()
	for _, a := range lacking {
		r.Problems = append(r.Problems, vip.AddressProblem{Addr: a, Why: "its configuration lacks vip " + a.String()})
	}
	for _, condition := range o.cfg.Conditions {
		r.Unmet = condition()
		if r.Unmet != nil {
			break
		}
	}
	return r
}

// canHold reports whether this node could take the addresses, drained or not.
func (o *Owner) canHold() bool { return o.mayTake(false) }

// mayTake reports whether this node should take the addresses once it has the lease.
func (o *Owner) mayTake(drained bool) bool {
	// Report here too: with stale information the leader's loop would transfer the addresses away
	// for a reason that no longer holds.
	r := o.reportReadiness()
	if r.Eligible() && !drained {
		return true
	}
	claim := o.transfers.Claim()
	return (r.Eligible() || r.MayAcquire(claim.Outdone, claim.Contested)) && (!drained || claim.OverridesDrain)
}

func (o *Owner) isDrained() bool { return o.node.View().Drained(o.node.ID()) }

// reportEvery is how often report polls for changes that trigger no event.
const reportEvery = 500 * time.Millisecond

// report keeps the cluster informed of this node's eligibility and status, and keeps the guard's
// connections to the peers current.
func (o *Owner) report(ctx context.Context) {
	var guardConns []cluster.ReleaseConn
	returned := map[cluster.ID]time.Time{}
	for {
		changed, announced := o.node.Changed(), o.announcer.Changed()
		if o.HasAddresses() {
			members := o.node.Status().Members
			o.reportAddresses(members)
			if memberBack(returned, members) {
				o.announcer.Announce()
			}
			if o.node.Lease().Valid || o.Role().Fallback {
				o.cfg.OnMembers(members)
			}
			guardConns = o.updateGuardConns(guardConns)
		}
		r := o.reportReadiness()
		switch _, starting := errors.AsType[startingError](r.Unmet); {
		case o.anycast != nil:
			o.followAnycast(starting || !r.Role.KnowsSettings())
		case !o.HasAddresses():
			o.roles.Ineligible("no vip")
		case r.Eligible() || o.onlyStandsBack(r):
			o.roles.Handle(BecameEligible, 0)
		case !starting && r.Role.KnowsSettings() && r.Role.State != Leaving: // r may be stale, and Joining and Leaving are no faults
			o.roles.Ineligible(r.Fitness().Text)
		}
		o.self.SetHolderStatus(o.holderStatus())
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(reportEvery)):
		case <-changed:
		case <-o.changed:
		case <-announced:
		}
	}
}

// reportAddresses compares this node's addresses with those of the members, and publishes them.
func (o *Owner) reportAddresses(members []cluster.MemberStatus) {
	a := o.addresses.update(members, time.Now())
	for _, p := range o.announcer.State().Problems {
		if !p.Flapping {
			a.Unheld = append(a.Unheld, p.Addr)
		}
	}
	o.self.SetAddresses(a)
}

// holderStatus returns the status that this node publishes to the others.
func (o *Owner) holderStatus() cluster.HolderStatus {
	var h cluster.HolderStatus
	// A transfer waits for Holding, so it is set only once the addresses are here. It stays set if
	// another program removes an address, since the Announcer adds that address again.
	switch r := o.Role(); {
	case r.State == Holding && !o.Suspended():
		h.Holding = true
		h.Since = r.Since
	case !r.Holds():
		h.Missing = o.monitor.Neighbours.HolderMissing()
	}
	h.Suspension = o.holder.reclaim() // read after the role, or else a suspension that begins in between would show neither
	h.Keeps = !h.Holding && (o.Role().State == Leaving || o.Suspended())
	if o.anycast != nil {
		h.FailedServices = len(o.cfg.Traffic.FailedServices())
	}
	for _, s := range o.node.View().Services {
		clients, age := o.cfg.Traffic.ReplicationBacklog(s.Name)
		h.Unreplicated += clients
		h.UnreplicatedAge = max(h.UnreplicatedAge, age)
	}
	return h
}

// memberBack reports whether a member has returned: from a silence in which it counted as dead, or from
// fallback, which can be shorter. The network may have been partitioned, and neighbours on the member's
// side may still have another holder's MAC address. returned keeps each member's last return.
//
// The gap between two values of Heard would not do: a caller that polls as often as members report
// misses some of the reports.
func memberBack(returned map[cluster.ID]time.Time, members []cluster.MemberStatus) (some bool) {
	for _, m := range members {
		if m.Self || m.AliveSince.IsZero() {
			continue
		}
		at := m.AliveSince
		if m.FallbackEnded.After(at) {
			at = m.FallbackEnded
		}
		last, known := returned[m.ID]
		some = some || (known && at.After(last))
		returned[m.ID] = at
	}
	return some
}

// updateGuardConns gives the guard the connections on which it announces this node's death, if they
// differ from those in before. It returns the connections that the guard has now.
func (o *Owner) updateGuardConns(before []cluster.ReleaseConn) []cluster.ReleaseConn {
	now := o.node.ReleaseConns()
	slices.SortFunc(now, func(a, b cluster.ReleaseConn) int { return slices.Compare(a.Peer[:], b.Peer[:]) })
	if slices.EqualFunc(before, now, func(a, b cluster.ReleaseConn) bool { return a.Conn == b.Conn }) {
		return before
	}
	var files []*os.File
	for _, c := range now {
		if tcp, ok := c.Conn.(*net.TCPConn); ok {
			if f, err := tcp.File(); err == nil {
				files = append(files, f)
			}
		}
	}
	optional[guard](o.announcer).GuardConns(files, o.releaseMessage)
	return now
}

// releaseMessage returns the message that the guard sends if this node dies in that term.
func (o *Owner) releaseMessage(term uint64) []byte {
	if !o.fallback.ElectedIn(term) {
		return nil // this node took the addresses in fallback, and was not elected in that term
	}
	return o.node.ReleaseMessage(term)
}
