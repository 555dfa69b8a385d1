package commands

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"pen/internal/admin/metrics"
	"pen/proxy"
	"pen/state"
)

// counters answers `counters` with a name and a value on each line: first the service's, then the
// process's.
func (h *Handler) counters(_ context.Context, q request) error {
	line := func(f metrics.Figure) { fmt.Fprintf(q.w, "%s %v\n", f.Name, f.Value) }
	h.serviceMetrics(q.service, line)
	h.processFigures(line)
	return nil
}

// requestMetrics reports the metrics of a service's HTTP requests.
func requestMetrics(s proxy.HTTPStats, m metrics.Sink) {
	for _, status := range slices.Sorted(maps.Keys(s.OwnResponses)) {
		code := strconv.Itoa(status)
		m(metrics.Figure{
			Name: "own_responses_" + code, Value: s.OwnResponses[status], Kind: metrics.Counter, Help: "Error responses that pen made itself, by status.",
			Metric: "own_responses", Label: metrics.Label{Name: "status", Value: code},
		})
	}
	m.Gauge("server_connections_idle", s.IdleConns, "Server connections that wait in the pool for a request.")
	m.Counter("requests_reusing", s.Reused, "Requests that were sent over a connection from the pool.")
	m.Counter("requests_repeated", s.Repeated, "Requests that were sent again because the server had closed that connection.")
}

// serviceMetrics reports the metrics of one service.
func (h *Handler) serviceMetrics(v *state.Service, m metrics.Sink) {
	m = h.withCarried(v.Name+"/", m)
	s := h.Proxy.Stats(v.Name)
	table := v.Clients()

	m.Counter("accepted", s.Accepted, "Connections and flows of UDP taken in.")
	m.Gauge("connections", s.Used, "Connections and flows of UDP that are here.")
	m.Gauge("connections_max", s.Limit, "Connections and flows of UDP that there may be at once, conn_max.")
	m.Gauge("connections_waiting", s.Waiting, "Clients who wait to be accepted.")
	if v.Queue.Places > 0 {
		m.Gauge("queue_clients", s.Queued, "Clients in the queue, who wait for a server with a place.")
		m.Gauge("queue_clients_max", v.Queue.Places, "Clients that may be in the queue.")
	}
	m.Counter("connections_saturated", s.Saturated, "Times that clients had to wait because every place was taken.")
	m.Gauge("connections_unanswered", s.Unanswered, "Connections on which nothing moves and the server has not said anything yet.")
	if v.Protocol != state.UDP {
		m.Counter("connections_evicted", s.EvictedFlows, "Connections without a client that ended for others because every place was taken.")
	}
	for _, reason := range slices.Sorted(maps.Keys(s.Refused)) {
		m(metrics.Figure{
			Name: "refused_" + reason, Value: s.Refused[reason], Kind: metrics.Counter, Help: "Clients that were turned away, by reason.",
			Metric: "refused", Label: metrics.Label{Name: "reason", Value: reason},
		})
	}
	if v.ClientLimits.Any() {
		m.Counter("clients_forgotten", s.ForgottenClients, "Clients with limits that were let in uncounted, or forgotten too early, because there were too many.")
	}
	if v.Health.Check != "" {
		m.Gauge("refusing", int(metrics.Bool(s.Refusing)), "Whether clients are turned away because all servers fail their health checks.")
	}
	m.Counter("connections_lost_server", s.LostServer, "Connections ended because their server was gone, see on_down.")
	m.Counter("failovers", s.Failovers, "Connects that moved on to another server.")
	if v.Transparent {
		m.Counter("transparent_failed", s.NotTransparent, "Connects that left from this machine's address, against transparent.")
	}
	if v.HTTP.Heads || v.Listen.Text == "" { // a service without a listener may get requests by a route
		requestMetrics(s.HTTP, m)
	}
	m.Gauge("idlers", s.Idlers, "Connections to servers that are kept open for no client.")
	m.Gauge("idlers_wanted", max(v.Idlers, 0), "Connections to servers that shall be kept open for no client.")
	m.Counter("connections_reset", s.Reset, "Connections ended because this node stopped holding the address.")
	if v.Protocol == state.UDP {
		m.Counter("flows_evicted", s.EvictedFlows, "Flows of UDP that ended for others because there was no place.")
		m.Counter("datagrams_dropped", s.DroppedDatagrams+s.Overruns, "Datagrams that could not be sent on, or came when a receive buffer was full.")
		m.Counter("receive_buffer_errors", s.Overruns, "Datagrams that the kernel dropped because a receive buffer was full.")
	}
	h.directMetrics(v.Name, m)
	m.Counter("accept_pauses", s.AcceptPauses, "Times that accepting had to wait for descriptors or memory.")
	m.Gauge("clients", table.Len(), "Known clients.")
	m.Gauge("clients_max", table.Max(), "Clients that can be known at once, clients_max.")
	m.Gauge("clients_recent", s.Recent, "Decisions that the table of known clients does not show yet.")
	m(metrics.Figure{
		Name: "clients_recent_ms", Value: s.RecentAge.Milliseconds(), Kind: metrics.Gauge, Help: "Age of the oldest decision that the table of known clients does not show yet.",
		Metric: "clients_recent_age_seconds", Unit: 1e-3,
	})
	m.Counter("clients_unrecorded", s.Unrecorded, "Visits of clients who were served but will not be remembered.")
	m.Counter("clients_retried", s.Retried, "Records of clients that had to be written again.")
}

// serverStats returns the statistics of a service's servers, including direct server return and
// carried counters.
func (h *Handler) serverStats(service string) []proxy.ServerStats {
	all := h.Proxy.Servers(service)
	c, ok := h.Direct.Counters(service)
	for i := range all {
		if ok && i < len(c.Servers) {
			all[i].Sent += c.Servers[i].Bytes
		}
		h.carryServer(service+"/"+strconv.Itoa(i), &all[i])
	}
	return all
}

// directMetrics reports a service's metrics of direct server return.
func (h *Handler) directMetrics(service string, m metrics.Sink) {
	c, ok := h.Direct.Counters(service)
	if !ok {
		return
	}
	m.Counter("direct_packets", c.Packets, "Frames passed on to servers.")
	m.Counter("direct_bytes", c.Bytes, "Bytes of frames passed on to servers.")
	m.Counter("direct_denied", c.Denied, "Packets of clients that client_acl denies.")
	m.Counter("direct_no_server", c.NoServer, "Packets for which no server could be reached.")
	m.Counter("direct_reports", c.ICMPErrors, "ICMP errors passed on to servers.")
	reachable := 0
	for _, s := range c.Servers {
		if s.Reachable {
			reachable++
		}
	}
	m.Gauge("direct_servers_reachable", reachable, "Servers that answer ARP or neighbour discovery.")
}
