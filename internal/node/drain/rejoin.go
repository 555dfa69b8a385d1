package drain

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"pen/cluster"
	"pen/internal/base/inet"
	"pen/internal/base/wait"
	"pen/vip"
)

// A holder that was frozen or cut off returns to find a successor. That has reset the clients that sent
// something meanwhile. The others have noticed nothing, and go on in a drain that begins late.

var errFlowInUse = errors.New("a client uses the ports of a kept connection again")

// CanRejoin implements holder.Drain. The node must have applied what the holder has, such as bans.
func (d *Drainer) CanRejoin() (ever, now bool) {
	if d.cfg.Kernel == nil || d.timeLimit() <= 0 || !d.cfg.Traffic.CanRejoin() || d.cfg.Traffic.ConnsLeft() == 0 {
		return false, false
	}
	status := d.cfg.Cluster()
	self, _ := status.Find(d.cfg.Self.String()) // the zero value has applied nothing
	return true, d.cfg.Unfit() == nil && slices.ContainsFunc(status.Members, func(m cluster.MemberStatus) bool {
		return !m.Self && m.Holding && m.Leased && m.Applied <= self.Applied
	})
}

// Rejoin implements holder.Drain.
func (d *Drainer) Rejoin(ctx context.Context) bool {
	d.steps.Lock()
	defer d.steps.Unlock()
	left, err := d.rejoin(ctx, d.cfg.Leader())
	return d.began(ctx, left, err)
}

func (d *Drainer) rejoin(ctx context.Context, holder cluster.ID) (left int, err error) {
	ctx, cancel := context.WithTimeout(ctx, d.cfg.silenceLimit())
	defer cancel()
	if d.cfg.Deflector != nil {
		d.cfg.Deflector.RefuseNew()
	}
	d.cfg.Traffic.Rejoin()
	if err := d.awaitState(ctx, holder); err != nil {
		return 0, fmt.Errorf("get the state of %s: %w", d.cfg.name(holder), err)
	}
	if err := d.cfg.ApplyMissed(ctx); err != nil {
		return 0, err
	}
	d.list.late = true
	if left, err = d.publish(ctx, holder); err != nil || left == 0 {
		return 0, err
	}
	d.cfg.CloseBanned()
	d.grants = grants{Config: d.cfg, holder: holder}
	if _, err = d.cfg.ask(ctx, holder, request{Rejoin: true}); err == nil {
		err = d.grants.first(ctx)
	}
	if err != nil {
		return 0, fmt.Errorf("%s: %w", d.cfg.name(holder), err)
	}
	return left, nil
}

// awaitState waits until this node knows what the holder does. The log is not enough: the survivor of a
// pair could store nothing before this node returned.
func (d *Drainer) awaitState(ctx context.Context, holder cluster.ID) error {
	pause := d.cfg.grantTime() / 4
	for {
		r, err := d.cfg.ask(ctx, holder, request{Store: true})
		if err == nil {
			return wait.Until(ctx, pause/5, func() bool { return d.cfg.Applied() >= r.Applied })
		}
		if !wait.Sleep(ctx, pause) {
			return err
		}
	}
}

// store is the holder's side of awaitState.
func (d *Drainer) store() (applied uint64, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), answerTimeout)
	defer cancel()
	err = cmp.Or(d.cfg.Store(ctx), ctx.Err())
	return d.cfg.Applied(), err
}

// ofProxy returns the sockets of the proxy's listeners and clients. Another program may be a database
// that has not heard of its successor.
func (l *list) ofProxy(all []vip.Socket) []vip.Socket {
	ports := map[netip.AddrPort]bool{}
	for _, f := range l.Traffic.ListeningPorts() {
		ports[f.Local] = true
	}
	return slices.DeleteFunc(all, func(s vip.Socket) bool { return !ports[s.Local] })
}

// admit forwards to a node that rejoins, unless that would take the packets of a newer connection.
func (f *forwarder) admit(from cluster.ID) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	l := f.lists[from]
	switch {
	case !f.Role().Holds():
		return errNotHolder
	case l == nil:
		return errNoList
	}
	taken, err := f.ownFlows()
	if err != nil {
		return fmt.Errorf("list the connections: %w", err)
	}
	for id, other := range f.lists {
		if id != from && other.installed {
			taken = slices.AppendSeq(taken, maps.Keys(other.flows))
		}
	}
	if slices.ContainsFunc(taken, func(flow inet.Flow) bool { return l.flows[flow] }) {
		return errFlowInUse
	}
	f.wake.Send()
	return f.install(from)
}
