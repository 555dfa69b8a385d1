package commands

import (
	"cmp"
	"context"
	"net"
	"runtime"
	"strconv"
	"strings"
	"time"

	"pen/internal/admin/metrics"
	"pen/internal/base/durable"
	"pen/internal/health"
	"pen/proxy"
	"pen/state"
)

// CollectMetrics collects all metrics of this node. It does not Flush first: some metrics measure
// just what is not committed yet.
func (h *Handler) CollectMetrics(ctx context.Context, set *metrics.Set) {
	set.Add(metrics.Gauge, "pen_build_info", "What runs here; always 1.", 1,
		metrics.Label{Name: "version", Value: h.Version}, metrics.Label{Name: "go", Value: runtime.Version()})
	set.Add(metrics.Gauge, "pen_start_time_seconds", "When the process started, in seconds since 1970.", float64(h.Started.UnixMilli())/1000)
	for _, s := range h.State.View().Services {
		label := metrics.Label{Name: "service", Value: s.Name}
		h.serviceMetrics(s, set.Sink("pen_service_", label))
		h.serversMetrics(set, s)
	}
	h.upkeepMetrics(set)
	problemMetrics(set, h.factsWithAllProblems(ctx))
	h.processFigures(set.Sink("pen_"))
	h.kind.addClusterMetrics(set)
}

func (m memberNode) addClusterMetrics(set *metrics.Set) {
	self, l := m.selfStatus(), m.Local()
	m.clusterStatus().collectMetrics(set, &self)
	set.Add(metrics.Gauge, "pen_cluster_addresses", "Virtual addresses of the cluster.", float64(len(l.VIPs)), metrics.Label{Name: "cluster", Value: l.Cluster})
}

// serversMetrics reports the servers of a service: the regular ones by slot number, then the
// emergency and the abuse server.
func (h *Handler) serversMetrics(set *metrics.Set, s *state.Service) {
	figures := h.serverStats(s.Name)
	reach, direct := h.Direct.Counters(s.Name)
	for i := range min(len(s.Servers), len(figures)) { // a change may be under way
		if s.Servers[i] == (state.Server{}) {
			continue
		}
		name := strconv.Itoa(i)
		h.serverMetrics(set, s, &s.Servers[i], name, figures[i])
		if direct && i < len(reach.Servers) {
			set.Add(metrics.Gauge, "pen_server_reachable", "Whether a server answers ARP or neighbour discovery; with dsr_if only.",
				metrics.Bool(reach.Servers[i].Reachable), serverLabels(s, name)...)
		}
	}
	emergency, abuse := h.specialStats(s.Name)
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
	labels := serverLabels(s, name)
	add := func(kind metrics.Kind, name, help string, value float64, more ...metrics.Label) {
		set.Add(kind, "pen_server_"+name, help, value, append(labels[:len(labels):len(labels)], more...)...)
	}
	add(metrics.Gauge, "info", "Which server has that number; always 1.", 1, metrics.Label{Name: "address", Value: endpoint(server)}, metrics.Label{Name: "name", Value: server.Name})
	add(metrics.Gauge, "connections", "Connections and attempts to connect.", float64(f.Conns))
	add(metrics.Gauge, "connections_max", "Connections and attempts that a server may have, max; 0: no limit.", float64(server.Soft))
	add(metrics.Counter, "connects_total", "Connects begun.", float64(f.Attempts))
	add(metrics.Counter, "connect_failures_total", "Connects that failed.", float64(f.Failures))
	const help = "Bytes sent to a server, and received from it."
	add(metrics.Counter, "bytes_total", help, float64(f.Sent), metrics.Label{Name: "direction", Value: "sent"})
	add(metrics.Counter, "bytes_total", help, float64(f.Received), metrics.Label{Name: "direction", Value: "received"})
	add(metrics.Gauge, "blacklisted", "Whether a server has failed lately, or was blacklisted by hand, and is left alone.", metrics.Bool(f.Skipped))
	add(metrics.Gauge, "share", "How much of its share of new clients a server gets: less than 1 while it starts slowly.", float64(f.Share)/100)
	for _, wanted := range state.ServerStates {
		add(metrics.Gauge, "state", "What an operator wants a server to get: ready, drain, leave or maint.", metrics.Bool(server.State.String() == wanted), metrics.Label{Name: "state", Value: wanted})
	}
	add(metrics.Gauge, "out_until_timestamp_seconds", "Until when somebody has taken a server out, in seconds since 1970; 0: nobody has.", float64(f.OutUntil.Wall(clock, now))/1000)
	add(metrics.Counter, "checks_total", "Times that pen has tried a server by itself: health checks, and connects after a failure.", float64(f.Checks))
	var why []metrics.Label
	if f.Down.Since != 0 {
		why = []metrics.Label{{Name: "why", Value: f.Down.Reason}}
	}
	add(metrics.Gauge, "down", "Whether a server fails its health checks, and why.", metrics.Bool(f.Down.Since != 0), why...)
	add(metrics.Gauge, "replica", "Whether a server fails its checks only because it is a healthy replica, not the primary.", metrics.Bool(f.Down.Since != 0 && health.WrongRole(f.Down.Reason)))
	why = nil
	if f.Silent.Since != 0 {
		why = []metrics.Label{{Name: "why", Value: f.Silent.Reason}}
	}
	add(metrics.Gauge, "silent", "Whether a server takes connections and answers no client, and why that is thought.", metrics.Bool(f.Silent.Since != 0), why...)
	add(metrics.Gauge, "first_byte_seconds", "Time until the first byte of a server's answer, a running mean; 0: it has not answered.", f.FirstByte.Seconds())
	const changes = "Times that a server went down or came back, by its health checks, by failures or by silence."
	add(metrics.Counter, "transitions_total", changes, float64(f.WentDown), metrics.Label{Name: "to", Value: "down"})
	add(metrics.Counter, "transitions_total", changes, float64(f.CameUp), metrics.Label{Name: "to", Value: "up"})
	add(metrics.Gauge, "mark_timestamp_seconds", "When a server failed that has not answered since, in seconds since 1970; 0: none.", float64(f.FailedAt.Wall(clock, now))/1000)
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

// roles are those of raft, and what a node has before there is a cluster.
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
		add(metrics.Gauge, "holder", "Whether this node holds the address, by which right.", metrics.Bool(mine), metrics.Label{Name: "mode", Value: mode})
		add(metrics.Gauge, "holders_seen", "Members of which this node knows that they hold the address, by which right.",
			float64(s.holders(mode == "fallback", self)), metrics.Label{Name: "mode", Value: mode})
	}
	for _, role := range roles {
		add(metrics.Gauge, "role", "What this node is to raft.", metrics.Bool(strings.EqualFold(s.Role, role)), metrics.Label{Name: "role", Value: role})
	}
	level("is_leader", "Whether this node leads.", metrics.Bool(s.Leader != "" && s.Leader == s.Self.String()))
	level("has_leader", "Whether this node knows of a leader.", metrics.Bool(s.Leader != ""))
	level("has_quorum", "Whether a majority of the voters is alive, this node's among them.", metrics.Bool(s.Quorum))
	level("is_member", "Whether this node is part of the cluster.", metrics.Bool(s.NotMemberReason == "" && s.Voters > 0))
	level("settled", "Whether this node knows the settings.", metrics.Bool(s.KnowsSettings))
	if m := s.LastChange; m.To != "" {
		add(metrics.Gauge, "last_move_info", "The last move of the addresses, and why; always 1.", 1,
			metrics.Label{Name: "from", Value: s.formerName(m.From)}, metrics.Label{Name: "to", Value: s.formerName(m.To)}, metrics.Label{Name: "reason", Value: cmp.Or(m.Reason, "unknown")})
	}
	level("voters", "Members that vote.", float64(s.Voters))
	level("term", "The term of raft.", float64(s.Term))
	level("lease_remaining_seconds", "For how long it is certain that nobody else holds the address; 0: no lease here.", s.remaining(self))
	level("last_index", "The last entry of raft's log here.", float64(s.Last))
	level("applied_index", "The last entry of raft's log that was applied here.", float64(s.Applied))
	level("lag_entries", "Entries of raft's log here that are not applied yet.", float64(max(s.Last, s.Applied)-s.Applied))
	level("state_level", "The level of the common state.", float64(s.Level.Now))
	level("state_level_known", "The newest level of the common state that this program knows.", float64(s.Level.Known))
	level("forced_changes", "Changes that were forced here and wait for a quorum.", float64(s.Forced))
	level("unreplicated_clients", "Decisions of this node that the others do not know yet.", float64(self.Status.Unreplicated))
	level("unreplicated_age_seconds", "Age of the oldest decision of this node that the others do not know yet.", self.Status.UnreplicatedAge.Seconds())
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
		add(metrics.Gauge, "member_alive", "Whether this node hears a member.", metrics.Bool(m.Alive), labels...)
		add(metrics.Gauge, "member_eligible", "Whether a member could hold the address.", metrics.Bool(m.Eligible), labels...)
		add(metrics.Gauge, "member_drained", "Whether somebody has drained a member, so that it does not take the address.", metrics.Bool(m.Drained), labels...)
		add(metrics.Gauge, "member_file_differs", "Whether a member has another configuration file than this node.", metrics.Bool(s.fileOf(m) == "DIFFERS"), labels...)
		if m.Role != "absent" {
			add(metrics.Gauge, "member_lag_entries", "Entries of raft's log that a member has not applied, as far as this node knows.", float64(m.Lag), labels...)
		}
	}
	add(metrics.Gauge, "nodes", "Nodes that are members or listed.", float64(listed))
	add(metrics.Gauge, "nodes_alive", "Nodes that are members or listed, and are heard.", float64(alive))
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
			set.Add(metrics.Gauge, "pen_data_dir_free_bytes", "What can still be written to the disk of data_dir.", float64(free))
			set.Add(metrics.Gauge, "pen_data_dir_size_bytes", "The size of the disk of data_dir.", float64(size))
		}
	}
	for _, s := range h.State.View().Services {
		if end := h.Proxy.CertificateExpiry(s.Name); !end.IsZero() {
			set.Add(metrics.Gauge, "pen_service_certificate_end_timestamp_seconds", "When the first certificate of a service ends, in seconds since 1970.",
				float64(end.Unix()), metrics.Label{Name: "service", Value: s.Name})
		}
	}
}
