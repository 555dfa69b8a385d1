package daemon

import (
	"time"

	"pen/cluster"
	"pen/internal/admin/commands"
	"pen/internal/node/holder"
	"pen/state"
)

// newOwner connects the owner of the addresses to the cluster and the data plane.
func (m *member) newOwner(announcer holder.Announcer) *holder.Owner {
	c := holder.Config{
		Cluster: holder.ClusterOf(m.node), Traffic: m.proxy, Log: m.log,
		Conditions: []holder.Condition{m.notOpenErr},
		Settings: func() holder.Settings {
			l := m.local.Load()
			return holder.Settings{HeartbeatTimeout: l.Timing(), Fallback: l.Fallback(), NoFallback: l.QuorumLoss == "hold" || !l.Announce.ByARP()}
		},
		Now:          func() state.Time { return m.file.clock.At(time.Now()) },
		UseDiskState: m.useDiskState, OnRole: m.roleChanged, OnMembers: m.notifyAfterSplit, Drain: m.drains,
		BeforeServe: m.beforeServe,
		Hesitates:   func() bool { return m.survival.Hesitates() },
	}
	if announcer != nil {
		c.Announcer, c.Addresses = announcer, vipConfig(m.local.Load(), m.log).Addresses
		c.Conditions = append(c.Conditions, m.directErr, m.trackPending)
		c.Mandatory = m.trackErr
		c.ServiceErr = m.direct.Err
	}
	if m.anycast != nil {
		c.Anycast = m.anycast
		c.Conditions = append(c.Conditions, m.backlogErr)
		c.Mandatory = m.trackErr
	}
	return holder.NewOwner(c)
}

// beforeServe prepares the data plane for a term.
func (m *member) beforeServe(term uint64) {
	if m.owner.Suspended() {
		m.closeBanned()
	}
	m.adoptSavedClients()
	m.survival.BeginTerm(term)
}

// closeBanned comes before kept connections go on: reconcile may not have applied the newest view yet.
func (m *member) closeBanned() { m.proxy.CloseBanned(m.node.View()) }

// sharesClients reports whether another node serves clients too: in a cluster without virtual
// addresses, and during a transfer, when this node still has clients and the new leader already
// tries the servers.
func (m *member) sharesClients() bool {
	leader, _ := m.node.Leader()
	return !m.owner.HasAddresses() || (leader != "" && leader != m.node.ID())
}

// roleChanged passes each transition of this node's role to systemd and `notify`. Metrics and
// commands read the role when they are asked.
func (m *member) roleChanged(before, now holder.Role) {
	if before.InTerm() && !now.InTerm() {
		m.survival.EndTerm()
	}
	m.updateSystemd()
	if m.notify != nil && now.Fallback == before.Fallback {
		m.notify.Follow(now.String(), now.Term, now.Reason)
	}
}

// notifyAfterSplit runs `notify holder` again if another node has held the addresses since the last
// run. Whatever the program sets outside the machine, such as a route, still points at that node.
func (m *member) notifyAfterSplit(members []cluster.MemberStatus) {
	for _, o := range members {
		if m.notify != nil && !o.Self && m.notify.RepeatHolder(o.FallbackEnded) {
			m.log.Warn("another node has held the addresses meanwhile: notify runs again", "member", o.Name)
		}
	}
}

// directErr returns an error if direct server return is configured but the kernel would answer too.
func (m *member) directErr() error {
	if len(kernelDropPorts(m.local.Load(), m.node.View())) > 0 && !m.owner.Fence().KernelState().Fences.NFT {
		return errKernelAnswers
	}
	return nil
}

// selfStatus returns the status shown to the control port, systemd and Prometheus.
func (m *member) selfStatus() commands.SelfStatus {
	s := m.owner.Status()
	h := commands.SelfStatus{
		Readiness: s.Readiness, Address: m.addressState(), VIP: m.owner.HasAddresses(), Witness: m.self.Witness,
		Status: s.Published, Lease: m.node.Lease(), Anycast: s.Anycast, KeepReason: s.KeepReason, UpgradeWaits: m.upgrader.waitReason(),
	}
	h.HearsPeer = m.node.Fallback.PeerEvidence().IsHeard(m.node.Fallback.Timeout(false))
	h.Survival = m.survivalStatus()
	drain := m.drains.Status()
	h.Drain = commands.DrainStatus{Draining: drain.Draining, Left: drain.Left, Kept: drain.Kept}
	if f := s.Fallback; f != nil {
		h.Fallback = &commands.FallbackStatus{
			Holder:    s.Role.Fallback,
			Act:       f.Act.String(),
			Why:       f.Why,
			Count:     f.Count,
			ClaimedBy: f.ClaimedBy,
		}
	}
	return h
}
