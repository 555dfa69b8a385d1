package holder

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/reach"
	"pen/vip"
)

// ErrNoAddresses is returned by an Owner without an Announcer when it is asked to hold an address.
var ErrNoAddresses = errors.New("this node has no address to hold: it is a witness, or its file has no vip")

// An Owner is this node's part in holding the virtual addresses. It tells the cluster how many of them
// the node could hold, holds them while it has a lease or a grant, and transfers them to a node that
// would serve better. Every member has an Owner; one without an Announcer never begins a term.
//
// Its methods are safe for concurrent use, also before and after Run.
type Owner struct {
	Cluster
	cfg       Config
	announcer Announcer // never nil

	roles       RoleKeeper
	changed     wait.Signal // wakes the loop in report
	impairments *Impairments
	holder      Holder
	fallback    *Fallback
	monitor     *reach.Monitor
	addresses   addressList
	anycast     *anycast // nil without Config.Anycast
	lastLease   lastLease

	terms      context.Context // the Holder's context; cancelling it ends the current term, and prevents new ones
	endTerms   context.CancelFunc
	termsEnded chan struct{} // closed when the last term has been undone

	yielding  atomic.Pointer[string] // the reason of a running transfer that must not drain, see yield; nil: none
	resigning atomic.Bool            // Resign has been called

	reporting sync.Mutex    // held from evaluating the readiness to reporting it, so that the newest wins
	services  serviceFaults // guarded by reporting
}

// NewOwner connects the parts of an Owner. It starts nothing.
func NewOwner(c Config) *Owner {
	o := &Owner{Cluster: c.Cluster, cfg: c, announcer: c.Announcer, changed: wait.NewSignal(), termsEnded: make(chan struct{})}
	if o.announcer == nil {
		o.announcer = inert{}
	}
	if c.Mandatory != nil {
		o.cfg.Conditions = append([]Condition{c.Mandatory}, c.Conditions...)
	}
	if c.Anycast != nil {
		o.anycast = newAnycast(c.Anycast, c.Log)
	}
	o.terms, o.endTerms = context.WithCancel(context.Background())
	o.addresses.setFile(addrsOf(c.Addresses))
	o.addresses.setOwn(addrsOf(c.Addresses))
	o.roles.OnChange = o.onRole
	o.impairments = NewImpairments(o.self.SetImpairment)
	o.fallback = o.newFallback()
	o.monitor = o.newMonitor()
	o.holder = Holder{
		Leases: o.fallback, Address: o.announcer, Traffic: c.Traffic, Log: c.Log,
		HeartbeatTimeout: func() time.Duration { return c.Settings().HeartbeatTimeout },
		Eligible:         o.mayBeginTerm,
		NewLeader:        o.transfers.HasSuccessor, SuccessorHolds: o.transfers.SuccessorHolds, SuccessorTakes: o.transfers.SuccessorTakes,
		BeforeServe: o.beforeServe, OnEvent: o.roles.Handle, Mandatory: c.Mandatory, Drain: c.Drain, Resigning: o.resigning.Load,
		Superseded: o.transfers.Superseded, Unfenced: len(c.Addresses) == 0, OnChange: o.Recheck, OnLease: o.noteLease,
		Continues: o.fallback.Follows,
	}
	return o
}

func (o *Owner) mayBeginTerm() bool {
	return (o.cfg.Hesitates == nil || !o.cfg.Hesitates()) &&
		o.mayTake(o.isDrained()) &&
		!o.transfers.Claim().Defers
}

func (o *Owner) beforeServe(term uint64) {
	o.cfg.Traffic.AdoptAffinity(o.node.ConsumeUnreplicated())
	if o.cfg.BeforeServe != nil {
		o.cfg.BeforeServe(term)
	}
}

func (o *Owner) newFallback() *Fallback {
	f := NewFallback(o.node, o.pair, optional[Watcher](o.announcer).FallbackProbe(), o.cfg.Log)
	f.State, f.Announce, f.AnnounceDelay = o.announcer.State, o.announcer.Announce, o.announcer.Delays().Announce
	f.Eligible = o.canHold
	f.Drained = o.isDrained
	f.Configured = func() bool { return o.cfg.Settings().Fallback }
	f.Forbidden = func() bool { return o.cfg.Settings().NoFallback }
	f.UseDiskState = o.cfg.UseDiskState
	f.OnEvent = o.roles.Handle
	return f
}

func (o *Owner) newMonitor() *reach.Monitor {
	t, w := o.cfg.Traffic, optional[Watcher](o.announcer)
	return &reach.Monitor{
		Probe: reach.NewProbe(o.node.View, o.cfg.Now, t), Neighbours: w.Neighbours(), OnSeparateLink: w.SeparateLink,
		FailedServices: t.FailedServices, AnyFailedSince: t.AnyFailedSince, AnyConnectStalled: t.AnyConnectStalled,
		Members: func() []cluster.MemberStatus { return o.node.Status().Members },
		QueryPeer: func(ctx context.Context, node cluster.ID, what string) ([]byte, error) {
			return o.node.Query(ctx, node.String(), what)
		},
		MoveCooldownEnd: o.transfers.MoveCooldownEnd, Transfer: o.yield, ResetServices: o.resetAfterMove,
		SetImpaired: o.impairments.Source(sourceReach), StandBack: o.StandBackFor(sourceReach), Started: time.Now(), Log: o.cfg.Log,
		HeartbeatTimeout: func() time.Duration { return o.cfg.Settings().HeartbeatTimeout },
	}
}

// Run holds the addresses whenever this node is entitled to, until ctx ends or the Announcer fails.
// It then ends the term, if there is one, and stops the Announcer. The cluster must keep running
// until Run has returned, to announce the release.
func (o *Owner) Run(ctx context.Context) (err error) {
	ctx, fail := context.WithCancel(ctx)
	defer fail()
	partsCtx, stopParts := context.WithCancel(context.WithoutCancel(ctx))
	var parts sync.WaitGroup
	run := o.announcer.Run
	if o.anycast != nil {
		run = o.anycast.run
	}
	parts.Go(func() { err = run(partsCtx); fail() })
	parts.Go(func() { o.report(partsCtx) })
	if o.HasAddresses() {
		parts.Go(func() { o.holder.Run(o.terms); close(o.termsEnded) })
		parts.Go(func() { o.fallback.Run(partsCtx) })
		parts.Go(func() { o.monitor.Run(partsCtx, func() bool { return o.roles.Role().Holds() }) })
	} else {
		close(o.termsEnded)
	}
	<-ctx.Done()
	o.endTerms()
	<-o.termsEnded
	stopParts()
	parts.Wait()
	return err
}

// Resign gives up the addresses for good, to another node if one can take them. It returns when
// the addresses are gone, after a drain if there is one, so that closing the listeners afterwards
// refuses no client.
func (o *Owner) Resign(ctx context.Context) {
	o.resigning.Store(true)
	o.awaitRunningTransfer(ctx)
	if o.HasAddresses() && o.node.Lease().Valid {
		asking, cancel := context.WithTimeout(ctx, cluster.TransferTimeout(o.holder.HeartbeatTimeout()))
		defer cancel()
		if err := o.node.TransferBeforeExit(asking); err != nil {
			o.cfg.Log.Warn("nobody takes the addresses over", "err", err)
			o.awaitRunningTransfer(ctx)
		} else {
			o.AwaitHandover(ctx)
		}
	}
	o.roles.Handle(Stop, 0)
	o.Recheck()
	if o.anycast != nil {
		o.awaitWithdrawal(ctx)
	}
	if o.cfg.Drain != nil {
		o.cfg.Drain.Wait(ctx)
	}
	o.endTerms()
	select {
	case <-o.termsEnded:
	case <-time.After(4 * o.announcer.Delays().Transfer): // each step of ending a term has its own timeout
	case <-ctx.Done():
	}
}

// awaitRunningTransfer waits for the end of a transfer that Resign did not start, if there is one. That
// transfer's drain begins only after the successor leads, so Drain.Wait alone would miss it.
func (o *Owner) awaitRunningTransfer(ctx context.Context) {
	if o.HasAddresses() && (o.node.Lease().Transferring || o.Role().State == Leaving) {
		o.AwaitHandover(ctx)
	}
}

// AwaitHandover waits until this node's term has ended, for as long as a transfer may take. The
// node's connections have then been reset or suspended, or a drain has begun, or the lease has come back.
func (o *Owner) AwaitHandover(ctx context.Context) {
	o.holder.waitFor(ctx, 2*o.announcer.Delays().Transfer+o.holder.HeartbeatTimeout(), func() bool {
		return !o.Role().InTerm() || o.node.Lease().Valid
	})
}

// Suspended reports whether this node has lost the addresses, and still keeps its connections. When
// the next term begins, the result stays true until Config.BeforeServe has returned.
func (o *Owner) Suspended() bool { return !o.holder.Suspension().IsZero() }

// HasAddresses reports whether this node may ever hold addresses. The result never changes.
func (o *Owner) HasAddresses() bool { return o.cfg.Announcer != nil }

// SetAddresses puts a new list of addresses in force, see Announcer.SetAddresses.
func (o *Owner) SetAddresses(addresses []vip.Address) error {
	if err := o.announcer.SetAddresses(addresses); err != nil {
		return err
	}
	o.addresses.setOwn(addrsOf(addresses))
	o.changed.Send()
	return nil
}

// ExpectAddresses records the addresses that this node's configuration file lists now. The caller
// calls SetAddresses once the files of all nodes list the same addresses.
func (o *Owner) ExpectAddresses(addresses []vip.Address) {
	o.addresses.setFile(addrsOf(addresses))
	o.changed.Send()
}

func addrsOf(addresses []vip.Address) (all []netip.Addr) {
	for _, a := range addresses {
		all = append(all, a.Prefix.Addr())
	}
	return all
}

// Fence returns the Announcer's fence. If there is none, the result allows nothing and reports the
// zero state.
func (o *Owner) Fence() Fence { return optional[Fence](o.announcer) }

// AnswerReach answers another node's query that begins with reach.Query.
func (o *Owner) AnswerReach(ctx context.Context, what string) ([]byte, error) {
	if what == reach.Query && !o.HasAddresses() {
		return nil, ErrNoAddresses
	}
	return o.monitor.Answer(ctx, what)
}

// Role returns this node's current role.
func (o *Owner) Role() Role {
	if r := o.roles.Role(); r.State == Acquiring && o.announcer.State().Held {
		o.roles.Handle(AddressesUp, r.Term)
	}
	return o.roles.Role()
}

// onRole logs the beginning and end of each term, and passes each change of the role to Config.OnRole.
func (o *Owner) onRole(before, now Role) {
	switch {
	case now.Fallback != before.Fallback: // the addresses have not moved; Fallback logs the grants that last
	case now.State == Acquiring:
		o.cfg.Log.Info("taking the addresses", "term", now.Term)
	case now.State == Idle && !before.Since.IsZero():
		o.cfg.Log.Info("the addresses are not held any more", "term", now.Term, "held", time.Since(before.Since).Round(time.Millisecond))
	}
	o.changed.Send()
	o.cfg.OnRole(before, now)
}
