package daemon

import (
	"pen/internal/admin/metrics"
	"pen/internal/config"
	"pen/internal/node/holder"
	"pen/internal/node/self"
	"pen/vip"
)

// newAnnouncer returns what brings the traffic of the addresses to this node, as `announce` says,
// or nil if the node has no addresses.
func (m *member) newAnnouncer(l *config.Local) (holder.Announcer, error) {
	switch {
	case m.self.Witness:
		return nil, nil
	case l.Announce.Program != "":
		return m.newExec(l)
	case len(l.VIPs) == 0:
		return nil, nil
	case l.Announce.Table != 0:
		return holder.Routed(vipConfig(l, m.log))
	}
	return holder.ARP(vipConfig(l, m.log), gatewayOf(l), m.self.Addr.Addr())
}

func (m *member) newExec(l *config.Local) (_ holder.Announcer, err error) {
	env := []string{"PEN_CLUSTER=" + l.Cluster, "PEN_NODE=" + self.Name()}
	impair := func(why string) { m.owner.Impairment("announce")(why) }
	if m.exec, err = holder.NewExec(vipConfig(l, m.log), l.Announce.Program, env, impair, m.log); err != nil {
		return nil, err
	}
	return m.exec, nil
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
	return holder.Routed(vipConfig(l, m.log))
}
