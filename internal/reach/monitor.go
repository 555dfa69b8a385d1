// Package reach finds out what a node reaches of servers and clients, and moves the address to one that
// reaches more.
package reach

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/ticks"
	"pen/state"
	"pen/vip"
)

const (
	reachInterval        = 250 * time.Millisecond // between two looks at what has failed here
	reachQueryInterval   = 5 * time.Second        // between two questions to the others
	falseAlarmInterval   = time.Second            // between two looks here, when the first has found nothing
	moreAnswers          = 50 * time.Millisecond  // for the others, when one node that answers could take over
	holderQueryInterval  = time.Minute            // between two questions of a standby to the holder
	networkCheckInterval = time.Minute            // between two looks at who is on which interface
	newHolderGrace       = 3 * time.Second        // for the others to see a new holder, and to say so
	neighbourTimeout     = time.Second            // for neighbours to answer
)

// Neighbours is what a node sees on the networks of the addresses.
type Neighbours interface {
	SetTasks(vip.ProbeTasks)
	Result() vip.ProbeResult
	HolderMissing() string
	HolderAnswers() bool
}

// A Monitor moves the address from a holder that reaches no server of a service,
// or no client, to a node that does.
//
// The holder asks the others when servers have failed here, or do not answer. They know most of it:
// who stands by checks the servers now and then, and at that moment tries those again that it has
// reached. Clients come by themselves, or not at all; so where the nodes
// do not talk to each other on the network of an address, those who stand by look all the
// time whether the holder is there.
type Monitor struct {
	Probe      *Probe
	Neighbours Neighbours
	// OnSeparateLink reports whether an address is on another network than that of the nodes.
	OnSeparateLink func() bool
	// FailedServices are the services whose servers have all failed here.
	FailedServices func() []string
	// AnyFailedSince reports whether a server has failed here since then. It may be the first of
	// all: clients find out one by one, and each of them waits.
	AnyFailedSince func(since time.Time) bool
	// AnyUnanswered reports whether clients wait for a server to accept them. It has not failed yet.
	AnyUnanswered func() bool
	// Members are the nodes of the cluster as this one sees them.
	Members func() []cluster.MemberStatus
	// QueryPeer puts Query to another node.
	QueryPeer func(ctx context.Context, node cluster.ID) ([]byte, error)
	// MoveCooldownEnd is until when addresses that are held move for no gain.
	MoveCooldownEnd func() time.Time
	// Transfer moves the address.
	Transfer func(ctx context.Context, to cluster.ID, why string) error
	// SetImpaired says why this node should not have the address as long as another can.
	SetImpaired func(why string)
	Log         *slog.Logger

	// Owned by run.
	lastQuery      time.Time // when servers were last tried here
	nextQuery      time.Time // when they may be again
	holderAsked    time.Time // when the holder was last asked what it reaches
	linksCheckedAt time.Time // when OnSeparateLink was last asked
	separateLink   bool      // what OnSeparateLink said
	holdingSince   time.Time // since when this node holds the address; zero: it does not
	missedSince    time.Time // since when a node misses this one
	unreachedHere  []string  // why this node transferred the address: services whose servers another one reached
	isolated       bool      // clients

	ServerMoves, ClientMoves atomic.Uint64 // moves away from here, by what was not reached

	mu         sync.Mutex // guards what follows
	keepReason string     // why the address is here although something is not reached; empty: nothing is wrong
}

// Run looks until ctx ends.
func (r *Monitor) Run(ctx context.Context, holds func() bool) {
	for {
		if time.Since(r.linksCheckedAt) >= networkCheckInterval {
			r.linksCheckedAt, r.separateLink = time.Now(), r.OnSeparateLink()
		}
		again := reachInterval
		if holds() {
			r.checkAsHolder(ctx)
		} else {
			r.checkAsStandby(ctx)
			again *= 2
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(again)):
		}
	}
}

// Answer tells another node which servers are reached from here. It may come before run.
func (r *Monitor) Answer(ctx context.Context) ([]byte, error) { return r.Probe.serveQuery(ctx) }

// KeepReason is what keeps the address on this node; empty: nothing has to.
func (r *Monitor) KeepReason() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.keepReason
}

// setKeepReason notes what keeps the address here, and logs what is news.
func (r *Monitor) setKeepReason(why string) {
	r.mu.Lock()
	news := why != "" && why != r.keepReason
	r.keepReason = why
	r.mu.Unlock()
	if news {
		r.Log.Warn("keeping the address", "reason", why)
	}
}

// shouldTry reports whether it is time to try, and notes that.
func (r *Monitor) shouldTry() bool {
	if time.Until(r.nextQuery) > 0 {
		return false
	}
	r.lastQuery = time.Now()
	r.nextQuery = r.lastQuery.Add(reachQueryInterval)
	return true
}

// checkAsStandby looks whether what this node has transferred the address for is over.
func (r *Monitor) checkAsStandby(ctx context.Context) {
	r.setKeepReason("")
	r.holdingSince, r.missedSince = time.Time{}, time.Time{}
	r.Neighbours.SetTasks(vip.ProbeTasks{WatchHolder: r.separateLink})
	if !r.shouldTry() {
		return
	}
	if r.isolated = r.isolated && !r.Neighbours.HolderAnswers(); r.isolated {
		return
	}
	if len(r.unreachedHere) > 0 {
		found := r.Probe.probeAll(ctx, maxPatience, false)
		if ctx.Err() != nil {
			return
		}
		r.unreachedHere = slices.DeleteFunc(r.unreachedHere, func(s string) bool { return !slices.Contains(found.Unreached, s) })
	} else if r.Probe.anyLost() {
		r.unreachedHere = r.compareWithHolder(ctx)
	}
	why := ""
	if len(r.unreachedHere) > 0 {
		why = noServersText(r.unreachedHere[0])
	}
	r.SetImpaired(why)
}

// compareWithHolder returns the services that the holder reaches and this node does not. Whether it
// could take over is better known before it has to.
func (r *Monitor) compareWithHolder(ctx context.Context) []string {
	members := r.Members()
	i := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return m.Holding && !m.Self })
	if i < 0 || !r.holderAsked.IsZero() && time.Since(r.holderAsked) < holderQueryInterval {
		return nil
	}
	r.holderAsked = time.Now()
	said, err := r.queryPeer(ctx, members[i])
	if err != nil {
		return nil
	}
	return r.Probe.probeAll(ctx, maxPatience, false).missing(said)
}

// checkAsHolder looks whether another node should have the address.
func (r *Monitor) checkAsHolder(ctx context.Context) {
	if r.isolated || len(r.unreachedHere) > 0 { // there was nobody else
		r.isolated, r.unreachedHere = false, nil
		r.SetImpaired("")
	}
	if r.holdingSince.IsZero() {
		r.holdingSince, r.nextQuery = time.Now(), time.Time{}
	}
	failed, deaf := r.FailedServices(), r.isIsolated()
	if len(failed) == 0 && !deaf && !r.AnyFailedSince(r.lastQuery) && !r.AnyUnanswered() {
		r.setKeepReason("")
		return
	}
	if !r.shouldTry() {
		return
	}
	mine := r.ownReachability(ctx, failed, deaf, quickPatience)
	if len(mine.Unreached) == 0 && !deaf {
		r.nextQuery = r.lastQuery.Add(falseAlarmInterval)
		r.setKeepReason("")
		return
	}
	lack := "is missed by other nodes"
	if len(mine.Unreached) > 0 {
		lack = noServersText(mine.Unreached[0])
	}
	if rest := r.MoveCooldownEnd(); time.Now().Before(rest) {
		r.setKeepReason(fmt.Sprintf("%s; the address has moved lately, and does not again before %s", lack, rest.Format(time.TimeOnly)))
		return
	}
	to, gain := mine.successor(r.queryPeers(ctx, mine))
	if to == nil {
		r.setKeepReason(lack + ", and no other node is known to reach more")
		return
	}
	// Servers that were gone for everybody may have come back between the two looks, and some are far.
	if gain != r.ownReachability(ctx, failed, r.isIsolated(), to.probeTimeout(mine.Unreached)).missingHere(to) {
		return
	}
	why := fmt.Sprintf("%s; %s does", gain, cmp.Or(to.Name, to.Addr.Addr().String()))
	r.Log.Warn("transferring the address", "reason", why)
	if err := r.Transfer(ctx, to.ID, why); err != nil {
		r.setKeepReason(fmt.Sprintf("%s: %v", why, err))
		return
	}
	r.isolated, r.unreachedHere = gain == noClientsText(to.Missing), mine.missing(to.reachability)
	if r.isolated {
		r.ClientMoves.Add(1)
	} else {
		r.ServerMoves.Add(1)
	}
	r.SetImpaired(gain)
}

// isIsolated reports whether a node misses this one on a network where nobody answers this
// one either. A gateway that does proves that it is not cut off.
func (r *Monitor) isIsolated() bool {
	if !r.separateLink {
		r.Neighbours.SetTasks(vip.ProbeTasks{})
		return false
	}
	missed := time.Since(r.holdingSince) >= newHolderGrace && slices.ContainsFunc(r.Members(), func(m cluster.MemberStatus) bool { return !m.Self && m.Missing != "" })
	r.Neighbours.SetTasks(vip.ProbeTasks{Gateway: missed})
	switch {
	case !missed:
		r.missedSince = time.Time{}
	case r.missedSince.IsZero():
		r.missedSince = time.Now()
	}
	return missed && time.Since(r.missedSince) >= neighbourTimeout && !r.Neighbours.Result().Gateway
}

// ownReachability is what this node reaches as a holder. A service that others can not judge works
// as long as not all of its servers have failed.
func (r *Monitor) ownReachability(ctx context.Context, failed []string, deaf bool, patience time.Duration) holderReachability {
	found := r.Probe.probeAll(ctx, patience, false)
	return holderReachability{reachability: found, isolated: deaf, onlyHere: slices.ContainsFunc(r.Probe.view().Services, func(s *state.Service) bool {
		unclear := !canProbe(s) || s.Protocol == state.UDP && !slices.Contains(found.Reached, s.Name)
		return unclear && hasServers(s) && !slices.Contains(failed, s.Name)
	})}
}

// queryPeers asks all who could hold as many addresses, at once. One that does not answer, or
// that runs a version which can not be asked, does not know. As soon as one of them could take over
// there is little patience with the rest.
func (r *Monitor) queryPeers(ctx context.Context, mine holderReachability) (all []peerReachability) {
	ctx, cancel := context.WithCancel(ctx)
	members := r.Members()
	self := slices.IndexFunc(members, func(m cluster.MemberStatus) bool { return m.Self })
	answers := make(chan peerReachability, len(members))
	var asking sync.WaitGroup
	defer asking.Wait()
	defer cancel()
	asked := 0
	for _, m := range members {
		as := m.Eligible || self >= 0 && !members[self].Eligible && m.Capacity >= max(members[self].Capacity, 1)
		if m.Self || !as {
			continue
		}
		asked++
		asking.Go(func() {
			said, _ := r.queryPeer(ctx, m)
			answers <- peerReachability{MemberStatus: m, reachability: said}
		})
	}
	var enough <-chan time.Time
	for range asked {
		select {
		case a := <-answers:
			all = append(all, a)
		case <-enough:
			return all
		}
		if to, _ := mine.successor(all); to != nil && enough == nil {
			enough = time.After(moreAnswers)
		}
	}
	return all
}

// queryPeer asks one node what it reaches.
func (r *Monitor) queryPeer(ctx context.Context, m cluster.MemberStatus) (said reachability, err error) {
	b, err := r.QueryPeer(ctx, m.ID)
	if err == nil {
		err = json.Unmarshal(b, &said)
	}
	if err != nil && ctx.Err() == nil {
		r.Log.Debug("a node does not tell what it reaches", "member", m.Name, "err", err)
	}
	return said, err
}
