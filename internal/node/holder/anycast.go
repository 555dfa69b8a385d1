package holder

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/proxy"
	"pen/vip"
)

// AnycastLease is how long a frozen node keeps attracting traffic for its anycast addresses. No
// other node waits for this lease, so it can be long enough for a busy machine.
const AnycastLease = time.Second

// The reasons for not announcing that are no fault.
const (
	whyDrained = "drained"
	whyPending = "the addresses are not in the kernel yet"
)

// anycast keeps addresses that all nodes have at once, and announces them while this node is ready.
// It needs no election: the node gives itself a lease, by which the guard withdraws the routes of a
// process that is dead or frozen. The addresses stay while the node is not ready, since packets
// keep coming until the router has followed.
type anycast struct {
	announcer Announcer
	log       *slog.Logger

	reliefSince time.Time // since when another node could take this drained node's traffic; guarded by Owner.reporting

	mu       sync.Mutex // guards obstacle; held during SetDesired, so that the newest state wins
	obstacle string     // why nothing is announced; empty: the node is ready
}

func newAnycast(a Announcer, log *slog.Logger) *anycast {
	return &anycast{announcer: a, log: log, obstacle: "starting"}
}

// set announces the addresses if obstacle is empty, and otherwise withdraws them for that reason.
func (a *anycast) set(obstacle string) {
	a.mu.Lock()
	before := a.obstacle
	a.obstacle = obstacle
	a.mu.Unlock()
	switch {
	case obstacle == before:
		return
	case obstacle == "":
		a.log.Info("announcing the anycast addresses")
	case before == "":
		a.log.Info("withdrawing the anycast addresses", "reason", obstacle)
	}
	a.renew()
}

func (a *anycast) isWithdrawn() bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.obstacle != ""
}

func (a *anycast) renew() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.announcer.SetDesired(vip.Desired{Hold: true, Until: time.Now().Add(AnycastLease), Answer: a.obstacle == ""})
}

// run keeps the lease until ctx ends or the Announcer fails, and then removes the addresses.
func (a *anycast) run(ctx context.Context) error {
	ctx, stop := context.WithCancel(ctx)
	var renewals sync.WaitGroup
	defer renewals.Wait()
	defer stop()
	renewals.Go(func() {
		for a.renew(); wait.Sleep(ctx, AnycastLease/4); {
			a.renew()
		}
	})
	return a.announcer.Run(ctx)
}

// anycastObstacle returns why this node should get no traffic, or the zero value. A failed disk or a
// lost quorum is no reason: the node still serves, and all nodes could be in that state at once.
func (o *Owner) anycastObstacle(r Readiness) cluster.Fitness {
	if f := r.notReady(); f.Text != "" {
		return f
	}
	if !o.isDrained() {
		o.anycast.reliefSince = time.Time{}
	} else if o.anycast.isWithdrawn() || o.anycast.isRelieved(o.node.Status()) {
		return cluster.Fitness{Text: whyDrained}
	}
	i := cmp.Or(o.impairments.reason(sourceServices), o.impairments.reason(SourceDoctor))
	return cluster.Fitness{Cause: i.Cause, Text: i.Text}
}

// isRelieved reports whether a drained node may withdraw: another node has announced for as long as the
// router needs, and has reported since. An earlier report may be the last of a dead node.
func (a *anycast) isRelieved(s cluster.NodeStatus) bool {
	self, _ := s.Find(s.Self.String()) // the zero value will do for a node that is no member
	var heard time.Time
	for _, m := range s.Relievers(&self) {
		if m.Heard.After(heard) {
			heard = m.Heard
		}
	}
	if heard.IsZero() {
		a.reliefSince = time.Time{}
	} else if a.reliefSince.IsZero() {
		a.reliefSince = time.Now()
	}
	return heard.After(a.reliefSince.Add(a.announcer.Delays().Announce))
}

// followAnycast derives the role from the routes. A node that is starting has no fault.
func (o *Owner) followAnycast(starting bool) {
	switch s := o.anycast.status(); {
	case s.Announced:
		o.roles.Handle(RoutesUp, 0)
	case s.Why == whyDrained:
		o.roles.Handle(BecameEligible, 0)
	case !starting && s.Why != whyPending:
		o.roles.Ineligible(s.Why)
	}
}

// followReadiness announces or withdraws the anycast addresses, and returns this node's fitness.
func (o *Owner) followReadiness(r Readiness) cluster.Fitness {
	f := o.anycastObstacle(r)
	o.anycast.set(f.Text)
	if f.Text != "" {
		return f
	}
	if problems := o.anycast.announcer.State().Problems; len(problems) > 0 {
		return cluster.Fitness{Text: problems[0].Why}
	}
	return cluster.Unable(cluster.Anycasts)
}

// awaitWithdrawal serves on until the router has moved the traffic of a stopping node away, and
// then resets the connections, while their clients can still be told.
func (o *Owner) awaitWithdrawal(ctx context.Context) {
	wait.Sleep(ctx, o.anycast.announcer.Delays().Announce)
	o.cfg.Traffic.SetMode(proxy.Standby)
}

// AnycastStatus is whether a node attracts traffic for its anycast addresses.
type AnycastStatus struct {
	Announced bool   `json:"announced"`
	Why       string `json:"why,omitempty"` // why the addresses are not announced
}

func (a *anycast) status() *AnycastStatus {
	s := a.announcer.State()
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.obstacle != "":
		return &AnycastStatus{Why: a.obstacle}
	case !s.Held && len(s.Problems) > 0:
		return &AnycastStatus{Why: s.Problems[0].Why}
	case !s.Held:
		return &AnycastStatus{Why: whyPending}
	}
	return &AnycastStatus{Announced: true}
}
