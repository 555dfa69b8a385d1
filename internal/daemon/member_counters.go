package daemon

import "pen/internal/admin/metrics"

// counters reports the counters of a cluster member. state_index comes last.
func (m *member) counters(t metrics.Sink) {
	defer stateIndex(m.node, t)
	s := m.node.Status()
	t.Counter("cluster_moves", s.LeaderChanges, "Changes of the leader, or of who holds without one, since this node started.")
	t.Gauge("cluster_members_alive", s.LiveVoters, "Voters that are alive.")
	t.Counter("cluster_votes_held_back", s.DelayedVotes, "Requests for a vote that had to wait for the end of a lease.")
	t.Counter("cluster_votes_late", s.DroppedVotes, "Votes that were kept back for good.")
	t.Counter("cluster_refused", m.node.RefusedTotal(), "Connections to the cluster's port that were not let in.")
	if !m.owner.HasAddresses() {
		return
	}
	v, own := m.owner.Fence().KernelState(), m.owner.Status()
	t.Gauge("vip_held", v.Held, "Whether the virtual addresses are here.")
	t.Counter("vip_given_servers", own.ServerMoves, "Times that this node gave the addresses away because it reached no server of a service.")
	t.Counter("vip_given_clients", own.ClientMoves, "Times that this node gave the addresses away because it reached no client.")
	t.Counter("vip_readded", v.Readded, "Times that an address was added again after others had removed it.")
	t.Counter("vip_lapsed", v.Lapsed, "Times that the kernel's permission to answer ended before it was renewed.")
	t.Counter("vip_repaired", v.Repaired, "Times that others had changed the nftables rules of the address.")
	t.Counter("vip_guard_ends", v.GuardEnds, "Guards that ended or stood still, and were replaced.")
	t.Counter("vip_carrier_losses", v.CarrierLosses, "Times that the carrier went.")
	t.Counter("vip_announced", v.Announced, "Announcements of the address that were sent.")
	conflicts := uint64(0)
	for _, c := range v.Conflicts {
		conflicts += c.Count
	}
	t.Counter("vip_conflicts", conflicts, "Claims of the address by others.")
}
