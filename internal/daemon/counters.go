package daemon

import (
	"slices"

	"pen/internal/admin/metrics"
	"pen/state"
)

// Counters reports the counters of the process and the totals over all services.
func (d *daemon) Counters(m metrics.Sink) {
	view := d.state.View()
	held := d.proxy.Stats(view.Services[0].Name) // of all services
	m.Gauge("process_descriptors", held.Files, "File descriptors that connections use.")
	m.Gauge("process_descriptors_max", d.files.forTraffic(len(view.Services)), "File descriptors that connections may use.")
	m.Gauge("process_pipes", held.Pipes, "Pipes in use for bulk.")
	m.Gauge("process_buffers", held.Buffers, "Buffers held for peers that do not read.")
	if n, ok := d.predecessorConns(); ok {
		m.Gauge("process_before_connections", n, "Connections that the process before this one still has, after an upgrade.")
	}
	d.directTotalMetrics(m)
	if view.Global.GeoIPDB != "" {
		geo := d.proxy.GeoIP()
		m.Gauge("geoip_known", geo.Known, "Whether countries of addresses are known.")
		m.Counter("geoip_reads", geo.Reads, "Databases of countries taken into use.")
		m.Counter("geoip_failures", geo.Failures, "Databases of countries that were no good.")
	}
	if slices.ContainsFunc(view.Services, func(s *state.Service) bool { return s.Resolve > 0 }) {
		m.Counter("names_asked", d.dnsRefresher.Lookups.Load(), "Look-ups of names of servers.")
		m.Counter("names_failed", d.dnsRefresher.Failures.Load(), "Look-ups of names of servers without a usable address.")
		m.Counter("names_moved", d.dnsRefresher.Moves.Load(), "Servers that got another address by their name.")
	}
	if slices.ContainsFunc(view.Services, func(s *state.Service) bool { return s.Health.Check != "" }) {
		checks := d.proxy.HealthChecks()
		m.Counter("health_checks", checks.Checks, "Health checks of servers.")
		m.Counter("health_checks_failed", checks.Failed, "Health checks that servers have failed.")
		m.Counter("health_checks_late", checks.Late, "Health checks that had to wait because too many were under way.")
		m.Counter("health_checks_unable", checks.Unable, "Health checks that this node could not make, for want of descriptors, ports or places for programs.")
	}
	d.serversNotifierMetrics(m)
	known, forgotten := d.commands.TransitionsKnown()
	m.Gauge("events_servers", known, "Changes of servers that `events` can tell.")
	m.Counter("events_servers_forgotten", forgotten, "Changes of servers that were too many for `events`.")
	m.Counter("log_dropped", d.logOutput.Dropped(), "Messages for which the log was too slow.")
	d.logs.EachCount(func(log string, written, lost uint64) {
		m.Counter(log+"_written", written, "Lines of the log of clients that were written.")
		m.Counter(log+"_dropped", lost, "Lines of the log of clients that were dropped.")
	})
	d.controlMetrics(m)
	d.metricsPortMetrics(m)
	d.webMetrics(m)
	d.node.counters(m)
}

// controlMetrics reports the counters of the control port.
func (d *daemon) controlMetrics(m metrics.Sink) {
	if d.control.Addr() == "" {
		return
	}
	c := d.control.Counters()
	m.Counter("control_commands", c.Commands, "Commands that were answered.")
	m.Counter("control_denied", c.Denied, "Connections to the control port that control_acl denied.")
	m.Counter("control_full", c.Full, "Connections to the control port closed because every place was being answered.")
	m.Counter("control_displaced", c.Displaced, "Idle connections to the control port that gave way to a newcomer.")
	m.Counter("control_bad_tokens", c.BadTokens, "Commands with a token that nobody has.")
	m.Counter("control_forbidden", d.commands.Forbidden(), "Commands that need a higher level than their sender has.")
	m.Counter("control_silent", c.Silent, "Connections to the control port that sent nothing in time.")
	m.Counter("control_unfinished", c.Unfinished, "Connections to the control port that were still sending when the time was over.")
	m.Counter("control_too_long", c.Long, "Commands that were too long.")
	m.Counter("control_broken", c.Broken, "Connections to the control port that ended before the command was whole.")
	m.Counter("control_slow", c.Slow, "Connections to the control port that did not take the reply.")
	m.Counter("control_panics", c.Panics, "Commands that were ended by a mistake of the program.")
	m.Counter("control_accept_errors", c.Accept, "Errors of accept on the control port.")
}

// metricsPortMetrics reports the counters of the metrics port.
func (d *daemon) metricsPortMetrics(m metrics.Sink) {
	if d.metrics.Addr() == "" {
		return
	}
	c := d.metrics.Counters()
	m.Counter("metrics_answers", c.Answers, "Times that the metrics were asked for.")
	m.Counter("metrics_denied", c.Denied, "Connections for metrics that control_acl denied.")
	m.Counter("metrics_full", c.Full, "Connections for metrics closed because there were too many.")
	m.Counter("metrics_accept_errors", c.Accept, "Errors of accept on the port for metrics.")
}

// webMetrics reports the counters of the web port.
func (d *daemon) webMetrics(m metrics.Sink) {
	if d.web.Addr() == "" {
		return
	}
	c := d.web.Counters()
	m.Counter("web_answers", c.Answers, "Requests to the port for browsers.")
	m.Gauge("web_browsers", c.Watched, "Browsers that show the page now.")
	m.Counter("web_browsers_full", c.Crowded, "Browsers that got no live page because there were too many.")
	m.Counter("web_actions", c.Actions, "Actions that somebody with a token has asked for, and that were carried out.")
	m.Counter("web_foreign", c.Foreign, "Requests refused because they came from another site's page, or called this node by a name that it does not have.")
	m.Counter("web_bad_tokens", c.Tokens, "Actions refused for want of a token that permits them.")
	m.Counter("web_denied", c.Denied, "Connections to the port for browsers that control_acl denied.")
	m.Counter("web_full", c.Full, "Connections to the port for browsers closed because there were too many.")
	m.Counter("web_accept_errors", c.Accept, "Errors of accept on the port for browsers.")
}
