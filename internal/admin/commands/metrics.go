package commands

import (
	"cmp"
	"context"
	"net"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"pen/cluster"
	"pen/internal/admin/metrics"
	"pen/internal/base/durable"
	"pen/internal/health"
	"pen/proxy"
	"pen/state"
)

// CollectMetrics collects all metrics of this node. It does not Flush first: some metrics measure
// just what is not committed yet.
func (h *Handler) CollectMetrics(ctx context.Context, set *metrics.Set) {
	set.Add(metrics.Gauge, "pen_build_info", "Versions of pen and Go; always 1.", 1,
		metrics.Label{Name: "version", Value: h.Version}, metrics.Label{Name: "go", Value: runtime.Version()})
	set.Add(metrics.Gauge, "pen_start_time_seconds", "Start time of the process, as Unix time.", float64(h.Started.UnixMilli())/1000)
	clients, report := h.clientCounts(ctx), h.Proxy.Report()
	for _, s := range h.State.View().Services {
		label := metrics.Label{Name: "service", Value: s.Name}
		h.serviceMetrics(report, s, clients, set.Sink("pen_service_", label))
		h.serversMetrics(report, set, s)
		h.responseMetrics(set, s)
	}
	h.upkeepMetrics(set)
	status, _ := h.factsWithAllProblems(ctx, report)
	problemMetrics(set, status)
	revisionMetrics(set, status.Revision)
	h.processFigures(set.Sink("pen_"))
	h.kind.addClusterMetrics(set)
}

func (m memberNode) addClusterMetrics(set *metrics.Set) {
	self, l := m.selfStatus(), m.Local()
	m.clusterStatus().collectMetrics(set, &self)
	set.Add(metrics.Gauge, "pen_cluster_addresses", "Number of virtual addresses of the cluster.", float64(len(l.VIPs)), metrics.Label{Name: "cluster", Value: l.Cluster})
}

// serversMetrics reports the servers of a service: the regular ones by number, then the
// emergency and the abuse server.
func (h *Handler) serversMetrics(from statsSource, set *metrics.Set, s *state.Service) {
	figures := h.serverStats(from, s.Name)
	reach, direct := h.Direct.Counters(s.Name)
	for i := range min(len(s.Servers), len(figures)) { // a change may be under way
		if s.Servers[i] == (state.Server{}) {
			continue
		}
		name := strconv.Itoa(s.Numbers.Of(i))
		h.serverMetrics(set, s, &s.Servers[i], name, figures[i])
		if direct && i < len(reach.Servers) {
			set.Add(metrics.Gauge, "pen_server_reachable", "Whether the server answers ARP or neighbour discovery; only with dsr_if.",
				metrics.Bool(reach.Servers[i].Reachable), serverLabels(s, name)...)
		}
	}
	emergency, abuse := h.specialStats(from, s.Name)
	if s.Emergency != nil {
		h.serverMetrics(set, s, s.Emergency, "emergency", emergency)
	}
	if s.Abuse != nil {
		h.serverMetrics(set, s, s.Abuse, "abuse", abuse)
	}
}

func serverLabels(s *state.Service, server string) []metrics.Label {
	return []metrics.Label{{Name: "service", Value: s.Name}, {Name: "server", Value: server}}
}

func (h *Handler) serverMetrics(set *metrics.Set, s *state.Service, server *state.Server, name string, f proxy.ServerStats) {
	now := time.Now()
	clock := h.Clock.At(now)
	labels := slices.Grow(serverLabels(s, name), 2) // room for each sample's own labels
	add := func(kind metrics.Kind, name, help string, value float64, more ...metrics.Label) {
		set.Add(kind, "pen_server_"+name, help, value, append(labels, more...)...)
	}
	add(metrics.Gauge, "info", "Address and name of the server; always 1.", 1,
		metrics.Label{Name: "address", Value: endpoint(server)},
		metrics.Label{Name: "name", Value: server.Name})
	add(metrics.Gauge, "connections", "Connections to the server, including connects in progress.", float64(f.Conns-f.Foreign))
	add(metrics.Gauge, "connections_max", "Maximum number of connections to the server (max); 0 means no limit.", float64(server.Soft))
	add(metrics.Counter, "connects_total", "Connection attempts.", float64(f.Attempts))
	add(metrics.Counter, "connect_failures_total", "Failed connection attempts.", float64(f.Failures))
	const help = "Bytes sent to the server and received from it."
	add(metrics.Counter, "bytes_total", help, float64(f.Sent), metrics.Label{Name: "direction", Value: "sent"})
	add(metrics.Counter, "bytes_total", help, float64(f.Received), metrics.Label{Name: "direction", Value: "received"})
	add(metrics.Gauge, "blacklisted", "Whether the server is skipped because it has failed or an operator has blacklisted it.", metrics.Bool(f.Skipped))
	add(metrics.Gauge, "share", "Fraction of its normal share of new clients that the server gets; below 1 during slow start.", float64(f.Share)/100)
	for _, wanted := range state.ServerStates {
		add(metrics.Gauge, "state", "Administrative state of the server: ready, drain, leave or maint.", metrics.Bool(server.State.String() == wanted), metrics.Label{Name: "state", Value: wanted})
	}
	add(metrics.Gauge, "out_until_timestamp_seconds", "Unix time until which an operator has taken the server out of service; 0 if it is in service.", float64(f.OutUntil.Wall(clock, now))/1000)
	add(metrics.Counter, "checks_total", "Health checks of the server, and test connections after a failure.", float64(f.Checks))
	var why []metrics.Label
	if f.Down.Since != 0 {
		why = []metrics.Label{{Name: "why", Value: f.Down.Reason}}
	}
	add(metrics.Gauge, "down", "Whether the server fails its health checks, and why.", metrics.Bool(f.Down.Since != 0), why...)
	add(metrics.Gauge, "replica", "Whether the server fails its checks only because it is a healthy replica, not the primary.", metrics.Bool(f.Down.Since != 0 && health.WrongRole(f.Down.Reason)))
	why = nil
	if f.Silent.Since != 0 {
		why = []metrics.Label{{Name: "why", Value: f.Silent.Reason}}
	}
	add(metrics.Gauge, "silent", "Whether the server accepts connections but does not respond, and the evidence for that.", metrics.Bool(f.Silent.Since != 0), why...)
	add(metrics.Gauge, "first_byte_seconds", "Moving average of the time to the first byte of the server's response; 0 if it has not responded yet.", f.FirstByte.Seconds())
	const changes = "Times that the server went down or came up, by its health checks, failed connects or silence."
	add(metrics.Counter, "transitions_total", changes, float64(f.WentDown), metrics.Label{Name: "to", Value: "down"})
	add(metrics.Counter, "transitions_total", changes, float64(f.CameUp), metrics.Label{Name: "to", Value: "up"})
	add(metrics.Gauge, "mark_timestamp_seconds", "Unix time of the server's last failed connect; 0 if none has failed, or the server has recovered.", float64(f.FailedAt.Wall(clock, now))/1000)
}

// endpoint is where a server is, as the settings say.
func endpoint(s *state.Server) string {
	switch {
	case s.Path():
		return s.Host
	case s.Host == "" && !s.IP.IsValid():
		return ""
	}
	return net.JoinHostPort(cmp.Or(s.Host, s.IP.String()), strconv.Itoa(int(s.Port)))
}

// roles are the values of the label "role": the Raft roles, and "forming" for a node that has no
// cluster yet.
var roles = []string{"forming", "follower", "candidate", "leader", "shutdown"}

// modes are the two grounds on which a node can hold the address.
var modes = []string{"quorum", "fallback"}

// collectMetrics reports the cluster as this node sees it. Its own status is the current one, not
// the one last published.
func (s *clusterStatus) collectMetrics(set *metrics.Set, self *SelfStatus) {
	label := metrics.Label{Name: "cluster", Value: s.Cluster}
	add := func(kind metrics.Kind, name, help string, value float64, more ...metrics.Label) {
		set.Add(kind, "pen_cluster_"+name, help, value, append([]metrics.Label{label}, more...)...)
	}
	level := func(name, help string, value float64) { add(metrics.Gauge, name, help, value) }
	for _, mode := range modes {
		mine := self.Status.Holding && self.Role.Fallback == (mode == "fallback")
		add(metrics.Gauge, "holder", "Whether this node holds the address, by quorum or by fallback.", metrics.Bool(mine), metrics.Label{Name: "mode", Value: mode})
		add(metrics.Gauge, "holders_seen", "Members that this node knows to hold the address, by quorum or by fallback.",
			float64(s.holders(mode == "fallback", self)), metrics.Label{Name: "mode", Value: mode})
	}
	for _, role := range roles {
		add(metrics.Gauge, "role", "Raft role of this node.", metrics.Bool(strings.EqualFold(s.Role, role)), metrics.Label{Name: "role", Value: role})
	}
	level("is_leader", "Whether this node is the leader.", metrics.Bool(s.Leader != "" && s.Leader == s.Self.String()))
	level("has_leader", "Whether this node knows of a leader.", metrics.Bool(s.Leader != ""))
	level("has_quorum", "Whether this node is part of a majority that can vote.", metrics.Bool(s.Quorum))
	level("is_member", "Whether this node is a member of the cluster.", metrics.Bool(s.NotMemberReason == "" && s.Voters > 0))
	level("settled", "Whether this node knows the cluster's settings.", metrics.Bool(s.KnowsSettings))
	if m := s.lastMove(); m != nil {
		add(metrics.Gauge, "last_move_info", "The last move of the addresses and its reason; always 1.", 1,
			metrics.Label{Name: "from", Value: m.From},
			metrics.Label{Name: "to", Value: m.To},
			metrics.Label{Name: "reason", Value: m.Reason()})
		add(metrics.Gauge, "last_move_cause_info", "What happened to the previous holder in the last move; always 1.", 1,
			metrics.Label{Name: "cause", Value: cmp.Or(m.Cause, "unknown")})
	}
	level("voters", "Number of voting members.", float64(s.Voters))
	level("term", "Current Raft term.", float64(s.Term))
	level("lease_remaining_seconds", "Time until this node's lease expires; 0 if it has none.", s.remaining(self))
	level("last_index", "Index of the last entry in this node's Raft log.", float64(s.Last))
	level("applied_index", "Index of the last Raft log entry that this node has applied.", float64(s.Applied))
	level("lag_entries", "Entries in this node's Raft log that are not applied yet.", float64(max(s.Last, s.Applied)-s.Applied))
	level("state_level", "State level in use.", float64(s.Level.Now))
	level("state_level_known", "Newest state level that this program supports.", float64(s.Level.Known))
	level("move_obstacle", "Whether a planned move would reset connections in spite of transfer_drain; penctl cluster says why.", metrics.Bool(s.moveObstacle() != ""))
	level("forced_changes", "Changes that were forced on this node and are waiting for a quorum.", float64(s.Forced))
	level("unreplicated_clients", "Assignments of clients to servers that this node has not replicated yet.", float64(self.Status.Unreplicated))
	level("unreplicated_age_seconds", "Age of the oldest assignment of a client to a server that this node has not replicated yet.", self.Status.UnreplicatedAge.Seconds())
	if s.Fallback != nil {
		add(metrics.Counter, "fallbacks_total", "Times that this node held the address without a quorum.", float64(s.Fallback.Count))
	}
	s.memberMetrics(add)
}

// memberMetrics reports each member as this node sees it. A member that was never heard has neither
// name nor id, so the address is a label too.
func (s *clusterStatus) memberMetrics(add func(metrics.Kind, string, string, float64, ...metrics.Label)) {
	alive, listed := 0, 0
	for i := range s.Members {
		m := &s.Members[i]
		listed++
		if m.Alive {
			alive++
		}
		labels := []metrics.Label{{Name: "member", Value: s.nameOf(m)}, {Name: "address", Value: m.Addr.String()}}
		add(metrics.Gauge, "member_alive", "Whether the member is alive, as seen from this node.", metrics.Bool(m.Alive), labels...)
		add(metrics.Gauge, "member_eligible", "Whether the member is eligible to hold the address.", metrics.Bool(m.Eligible), labels...)
		add(metrics.Gauge, "member_drained", "Whether an operator has drained the member, so that it does not take the address.", metrics.Bool(m.Drained), labels...)
		add(metrics.Gauge, "member_draining", "Whether the member still serves connections after a planned move of the address.", metrics.Bool(m.Draining), labels...)
		add(metrics.Gauge, "member_connections_left", "Connections that the member still serves while it is draining.", float64(m.ConnectionsLeft), labels...)
		add(metrics.Gauge, "member_file_differs", "Whether the member's configuration file has other shared settings than this node's.", metrics.Bool(s.fileDiffers(m)), labels...)
		if m.Role != cluster.RoleAbsent {
			add(metrics.Gauge, "member_lag_entries", "Raft log entries that the member has not applied, as seen from this node.", float64(m.Lag), labels...)
		}
	}
	add(metrics.Gauge, "nodes", "Nodes that are members or are listed in peers.", float64(listed))
	add(metrics.Gauge, "nodes_alive", "Live nodes that are members or are listed in peers.", float64(alive))
}

// holders counts the members known to hold the address by fallback, or else by quorum.
func (s *clusterStatus) holders(fallback bool, self *SelfStatus) (n int) {
	for i := range s.Members {
		m := &s.Members[i]
		holding, byFallback := m.Holding && m.Alive, m.Fallback
		if m.Self {
			holding, byFallback = self.Status.Holding, self.Role.Fallback
		}
		if holding && byFallback == fallback {
			n++
		}
	}
	return n
}

func (s *clusterStatus) remaining(self *SelfStatus) float64 {
	if !self.Lease.Valid || self.Role.Fallback { // without a quorum nothing is certain
		return 0
	}
	return max(self.Lease.Until.Sub(s.Now).Seconds(), 0)
}

// upkeepMetrics reports what runs out without maintenance: disk space and certificates.
func (h *Handler) upkeepMetrics(set *metrics.Set) {
	if dir := h.Local().DataDir; dir != "" {
		if free, size, ok := durable.Space(dir); ok {
			set.Add(metrics.Gauge, "pen_data_dir_free_bytes", "Free space on the file system of data_dir.", float64(free))
			set.Add(metrics.Gauge, "pen_data_dir_size_bytes", "Size of the file system of data_dir.", float64(size))
		}
	}
	for _, s := range h.State.View().Services {
		if c := h.Proxy.FirstToExpire(s.Name); c != nil {
			set.Add(metrics.Gauge, "pen_service_certificate_end_timestamp_seconds", "Earliest expiry of the service's certificates, as Unix time.",
				float64(c.NotAfter.Unix()), metrics.Label{Name: "service", Value: s.Name})
			set.Add(metrics.Gauge, "pen_service_certificate_lifetime_seconds", "Whole period of validity of the service's certificate that expires first.",
				c.NotAfter.Sub(c.NotBefore).Seconds(), metrics.Label{Name: "service", Value: s.Name})
		}
	}
}
