package daemon

import (
	"context"
	"errors"
	"time"

	"pen/internal/base/notice"
	"pen/internal/config"
	"pen/internal/health"
	"pen/internal/node/dns"
	"pen/proxy"
	"pen/state"
)

// newDNSRefresher creates the refresher that looks up server names and proposes their new
// addresses.
func (d *daemon) newDNSRefresher(leads func() bool) *dns.Refresher {
	return dns.NewRefresher(d.state, dnsNode{d}, leads, d.proposeFromDNS, d.log)
}

// newDiscoverer creates the discoverer that fills the slots of `discover`.
func (d *daemon) newDiscoverer(leads func() bool) *dns.Discoverer {
	return dns.NewDiscoverer(
		d.state,
		dnsNode{d},
		leads,
		func() state.Time { return d.clock.At(time.Now()) },
		d.proposeFromDNS,
		d.log,
	)
}

// dnsNode implements dns.Node.
type dnsNode struct{ daemon *daemon }

func (n dnsNode) Local() *config.Local { return n.daemon.local.Load() }

func (n dnsNode) Failed(s *state.Service) map[int]bool {
	failed := map[int]bool{}
	for slot, server := range n.daemon.proxy.Servers(s.Name) {
		failed[slot] = mayBeRemoved(&server)
	}
	emergency, abuse := n.daemon.proxy.SpecialServers(s.Name)
	failed[state.Emergency] = mayBeRemoved(&emergency)
	failed[state.Abuse] = mayBeRemoved(&abuse)
	return failed
}

// mayBeRemoved reports whether a server has failed as one does that no longer exists. A replica is known
// to answer, and a server whose failed check is ignored still has clients. So has one with connections, which
// on_down and `wait` find only by its address.
func mayBeRemoved(s *proxy.ServerStats) bool {
	isOutByCheck := s.Down.Since != 0 && s.Skipped && !health.WrongRole(s.Down.Reason)
	return (isOutByCheck || s.FailedAt != 0) && s.Conns <= s.Pending
}

// proposeFromDNS proposes what follows from a lookup.
func (d *daemon) proposeFromDNS(ctx context.Context, ops []state.Op) error {
	r, err := d.committer.record(ctx, state.Command{
		Time: d.clock.At(time.Now()),
		By:   d.Author("resolve"),
		Ops:  ops,
	})
	return errors.Join(err, r.Err)
}

// logUnresolved logs the names that had no address at the start.
func (d *daemon) logUnresolved(all []config.UnresolvedName) {
	for _, n := range all {
		d.log.Warn("a name has no address: the last one that is known counts, if there is one, until it has",
			"name", n.Name, "at", n.Pos.String(), "err", n.Err)
	}
}

// keepLastAddresses gives the servers of a plan whose names are kept the addresses that they have in
// now, and warns of each such name.
func keepLastAddresses(ctx context.Context, plan *config.Plan, now *state.View) (err error) {
	for _, n := range plan.Unresolved {
		switch {
		case n.Last.IsValid() && n.Last != state.Withdrawn:
			notice.Warn(ctx, "%v: %s keeps its last address: %v", n.Pos, n.Name, n.Err)
		case n.Kept:
			notice.Warn(ctx, "%v: %s still has no address: %v", n.Pos, n.Name, n.Err)
		}
	}
	plan.View, err = dns.KeepLastAddresses(plan, now)
	return err
}
