package daemon

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"pen/cluster"
	"pen/internal/base/wait"
	"pen/internal/node/drain"
	"pen/internal/node/holder"
	"pen/internal/node/records"
	"pen/internal/node/track"
)

// newDrainer connects what keeps this node's connections across a planned move.
func (m *member) newDrainer(announcer holder.Announcer, managementPorts func() []uint16, repeatCloses func(context.Context, time.Time) error) *drain.Drainer {
	c := drain.Config{
		Self:    nodeID(m.node.ID()),
		Traffic: m.proxy,
		Table:   m.records.Table(records.Draining),
		Report:  m.node.Self,
		Log:     m.log,
		Call: func(ctx context.Context, peer cluster.ID, request []byte) ([]byte, error) {
			return m.records.Call(ctx, peer, records.Draining, request)
		},
		Leader:           m.leader,
		Cluster:          m.node.Status,
		Role:             func() holder.Role { return m.owner.Role() },
		Suspended:        func() bool { return m.owner.Suspended() },
		Unfit:            func() error { return errors.Join(m.owner.Unfit(), m.trackFailure()) },
		Applied:          func() uint64 { return m.node.View().Index },
		CloseBanned:      m.closeBanned,
		Limit:            func() time.Duration { return m.node.View().Global.TransferDrainTime() },
		HeartbeatTimeout: func() time.Duration { return m.local.Load().Timing() },
		ManagementPorts:  managementPorts,
		Store:            m.storeOwnFindings,
		ApplyMissed: func(ctx context.Context) error {
			since, before := m.owner.LastLease()
			m.proxy.ResetMissed(before, m.node.View())
			return repeatCloses(ctx, since)
		},
	}
	if m.local.Load().Announce.ByARP() {
		c.Kernel, _ = announcer.(drain.Kernel)
		c.Deflector, _ = announcer.(drain.Deflector)
	}
	d := drain.New(c)
	m.records.Subscribe(records.Draining, d.Receiver())
	m.records.Handle(records.Draining, d.Answer)
	return d
}

// storeOwnFindings returns when the log has this node's verdicts and forced changes.
func (m *member) storeOwnFindings(ctx context.Context) error {
	if err := m.proxy.Flush(ctx); err != nil {
		return err
	}
	return wait.Until(ctx, 5*time.Millisecond, func() bool { return m.node.Fallback.Forced() == 0 })
}

// leader returns the node that leads, or the zero ID.
func (m *member) leader() cluster.ID {
	id, _ := m.node.Leader()
	return nodeID(id)
}

// nodeID returns the ID that text spells, or the zero ID.
func nodeID(text string) (id cluster.ID) {
	_ = id.UnmarshalText([]byte(text))
	return id
}

// trackFailure returns the failure of a tracked check. A node that has one keeps no connection after
// a move, even with `track_all_down serve`: what it tracks may be a demoted database.
func (m *member) trackFailure() error {
	if err := m.tracking.Status().Err; !errors.Is(err, track.ErrPending) {
		return err
	}
	return nil
}

// managementPorts returns the TCP ports of the control, metrics and web servers. Their clients would
// otherwise wait for a drain that waits for them.
func (d *daemon) managementPorts() (ports []uint16) {
	for _, text := range []string{d.control.Addr(), d.metrics.Addr(), d.web.Addr()} {
		if a, err := netip.ParseAddrPort(text); err == nil {
			ports = append(ports, a.Port())
		}
	}
	return ports
}
