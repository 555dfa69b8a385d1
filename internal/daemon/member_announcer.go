package daemon

import (
	"pen/cluster"
	"pen/internal/admin/metrics"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/vip"
)

// newAnnouncer returns what brings the traffic of the addresses to this node, as `announce` says,
// or nil if the node has no addresses.
func (m *member) newAnnouncer(l *config.Local) (holder.Announcer, error) {
	if m.self.Witness || len(l.Anycast) > 0 {
		return nil, nil
	}
	kernel, err := m.inKernel(l)
	if err != nil || l.Announce.Program == "" {
		return kernel, err
	}
	env := []string{"PEN_CLUSTER=" + l.Cluster, "PEN_NODE=" + m.host.name()}
	report := func(s cluster.Standing, why string) {
		m.node.Self.SetStanding(s)
		m.owner.Impairment("announce")(why)
	}
	m.exec = holder.NewExec(kernel, vipConfig(l, m.log).Addresses, l.Announce.Program, env, report, m.log)
	return m.exec, nil
}

// inKernel returns what holds the addresses in the kernel, or nil if there are none.
func (m *member) inKernel(l *config.Local) (holder.Announcer, error) {
	c := vipConfig(l, m.log)
	switch {
	case len(c.Addresses) == 0:
		return nil, nil
	case m.host.Kernel != nil:
		return m.host.Kernel(c), nil
	case c.NoARP:
		return holder.Routed(c)
	}
	return holder.ARP(c, vip.ParseGateway(l.Gateway), m.self.Addr.Addr())
}

// addressState returns the state of the addresses in the kernel. With `announce exec` they are held
// once the provider has moved them, also if the kernel has none. A draining node does not hold them.
func (m *member) addressState() vip.State {
	s := m.owner.Fence().KernelState()
	s.Held = s.Held && !m.drains.Status().Draining
	if m.exec != nil {
		s.Held, s.Since = m.exec.State().Held, m.owner.Role().Since
	}
	return s
}

// execCounters reports how the program of `announce exec` has fared.
func (m *member) execCounters(t metrics.Sink) {
	s := m.exec.Status()
	t.Counter("announce_takes", s.Takes, "Times that the provider has moved an address to this node.")
	t.Counter("announce_takes_failed", s.FailedTakes, "Runs of the announce program's take that failed.")
	t.Counter("announce_checks_failed", s.FailedChecks, "Runs of the announce program's check that gave no answer.")
	t.Counter("announce_retakes", s.Retakes, "Times that the holder found an address elsewhere, and took it again.")
}

// newAnycast returns what holds and announces the addresses of `anycast`, or nil if the node has
// none.
func (m *member) newAnycast(l *config.Local) (holder.Announcer, error) {
	if m.self.Witness || len(l.Anycast) == 0 {
		return nil, nil
	}
	return m.inKernel(l)
}
