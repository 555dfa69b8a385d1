package daemon

import (
	"context"
	"errors"
	"time"

	"pen/cluster"
	"pen/internal/admin/commands"
	"pen/internal/base/ticks"
	"pen/internal/node/holder"
)

// mayHold reports whether this node may take the addresses.
func (m *member) mayHold() bool { return m.canHold() && !m.isDrained() }

// canHold reports whether this node could take the addresses, drained or not.
func (m *member) canHold() bool {
	// Report eligibility here too: with stale information the leader's loop would transfer the
	// address away for a reason that no longer holds.
	return m.reportEligibility() || m.readiness().MayAcquire(m.node.Transfers.HasBetterHolder(), m.node.Transfers.HasPossibleHolder())
}

func (m *member) isDrained() bool { return m.node.View().Drained(m.node.ID()) }

// sharesClients reports whether another node serves clients too: in a cluster without virtual
// addresses, and during a transfer, when this node still has clients and the new leader already
// tries the servers.
func (m *member) sharesClients() bool {
	leader, _ := m.node.Leader()
	return m.vip == nil || leader != "" && leader != m.node.ID()
}

// roleChanged passes each transition of this node's role to the log, `notify`, systemd and the
// other nodes, see holder.RoleKeeper. Metrics and commands read the role when they are asked.
func (m *member) roleChanged(before, now holder.Role) {
	m.updateSystemd()
	m.roleChange.Send()
	if now.Fallback != before.Fallback {
		return // the addresses have not moved; holder.Fallback logs the grants that last
	}
	switch {
	case now.State == holder.Acquiring:
		m.log.Info("taking the addresses", "term", now.Term)
	case now.State == holder.Idle && !before.Since.IsZero():
		m.log.Info("the addresses are not held any more", "term", now.Term, "held", time.Since(before.Since).Round(time.Millisecond))
	}
	if m.notify != nil {
		m.notify.Follow(now.String(), now.Term)
	}
}

// role returns this node's current role. It first moves from Acquiring to Holding if the kernel has
// the addresses by now.
func (m *member) role() holder.Role {
	if r := m.roles.Role(); r.State == holder.Acquiring && m.vip.State().Held {
		m.roles.Handle(holder.AddressesUp, r.Term)
	}
	return m.roles.Role()
}

// reportEvery is how often report polls for changes that trigger no event.
const reportEvery = 500 * time.Millisecond

// report keeps the cluster informed of this node's eligibility and status, and keeps the guard's
// connections to the peers current.
func (m *member) report(ctx context.Context) {
	var guardConns []cluster.ReleaseConn
	heard := map[cluster.ID]time.Time{}
	for {
		changed := m.node.Changed()
		switch able := m.reportEligibility(); {
		case able:
			m.roles.Handle(holder.BecameEligible, 0)
		case m.vip == nil || !errors.Is(*m.configureErr.Load(), holder.ErrNotOpen): // not open yet is no fault
			m.roles.Handle(holder.BecameIneligible, 0)
		}
		m.node.Self.SetHolderStatus(m.holderStatus())
		if m.vip != nil {
			guardConns = m.updateGuardConns(guardConns)
			members := m.node.Status().Members
			if memberBack(heard, members) {
				m.vip.Announce()
			}
			m.notifyAfterSplit(members)
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(ticks.Until(reportEvery)):
		case <-changed:
		case <-m.roleChange:
		case <-m.addressChanged():
		}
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

// memberSilence is how long a member must have been silent to count as having come back. Members
// report twice a second.
const memberSilence = time.Second

// memberBack reports whether a member is heard again after a silence. The network may have been
// partitioned, and neighbours on its side may still have another holder's MAC address.
func memberBack(heard map[cluster.ID]time.Time, members []cluster.MemberStatus) (some bool) {
	for _, o := range members {
		if o.Self || o.Heard.IsZero() {
			continue
		}
		last, known := heard[o.ID]
		some = some || known && o.Heard.Sub(last) > memberSilence
		heard[o.ID] = o.Heard
	}
	return some
}

func (m *member) addressChanged() <-chan struct{} {
	if m.vip == nil {
		return nil
	}
	return m.vip.Changed()
}

// holderStatus returns the status that this node publishes to the others.
func (m *member) holderStatus() cluster.HolderStatus {
	var h cluster.HolderStatus
	// A transfer waits for Holding, so it is set only once the kernel has the addresses. It stays
	// set if another program removes one, since that is added again.
	switch r := m.role(); {
	case r.State == holder.Holding:
		h.Holding, h.Since = true, r.Since
	case !r.Holds() && m.neighbourProbe != nil:
		h.Missing = m.neighbourProbe.HolderMissing()
	}
	for _, s := range m.node.View().Services {
		clients, age := m.proxy.ReplicationBacklog(s.Name)
		h.Unreplicated += clients
		h.UnreplicatedAge = max(h.UnreplicatedAge, age)
	}
	return h
}

// reportEligibility publishes how many addresses this node could hold, and reports whether it is
// fully eligible.
func (m *member) reportEligibility() bool {
	m.eligibilityMu.Lock()
	defer m.eligibilityMu.Unlock()
	r := m.readiness()
	if m.vip == nil {
		m.node.Self.SetCapacity(cluster.Capacity{}, "no vip")
	} else {
		m.node.Self.SetCapacity(r.Capacity())
	}
	return m.vip != nil && r.Eligible()
}

// configured records whether the data plane has taken the settings.
func (m *member) configured(err error) {
	m.configureErr.Store(&err)
	m.reportEligibility() // or a leader that is ready would be replaced as ineligible
}

func (m *member) readiness() holder.Readiness {
	r := holder.Readiness{Role: m.role(), ConfigureErr: *m.configureErr.Load(), Behind: m.node.ApplyLag(), Disk: m.node.Self.DiskFault(), Impaired: m.node.Self.Impaired()}
	if m.vip != nil {
		r.Address, r.Addresses, r.DirectErr = m.vip.State(), len(m.local.Load().VIPs), m.directErr()
	}
	return r
}

// directErr returns an error if direct server return is configured but does not work on this node.
func (m *member) directErr() error {
	if err := m.direct.Err(); err != nil {
		return err
	}
	if len(kernelDropPorts(m.local.Load(), m.node.View())) > 0 && !m.vip.State().Fences.NFT {
		return errKernelAnswers
	}
	return nil
}

// selfStatus returns the status shown to the control port, systemd and Prometheus.
func (m *member) selfStatus() commands.SelfStatus {
	h := commands.SelfStatus{
		Readiness: m.readiness(), VIP: m.vip != nil, Witness: m.self.Witness, Status: m.holderStatus(), Lease: m.node.Lease(),
		UpgradeWaits: m.upgrader.waitReason(),
	}
	if m.vip == nil {
		return h
	}
	h.KeepReason = m.reachMonitor.KeepReason()
	if m.fallback.Enabled() || h.Role.Fallback {
		d, count := m.fallback.Status()
		h.Fallback = &commands.FallbackStatus{Holder: h.Role.Fallback, Act: d.Act.String(), Why: d.Why, Count: count, ClaimedBy: m.fallback.ClaimedBy()}
	}
	return h
}
