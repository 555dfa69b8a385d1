package checks

import (
	"fmt"
	"slices"
	"strings"

	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

// declarations hold the preconditions of each setting; see idle_lines.go. Every keyword that is a
// setting has an entry.
var declarations = byKeyword(map[string]declaration{
	// At the listener.
	"accept_max backlog dsr_if dummy route tarpit_acl udp_dns": {side: atListener},
	"serve_standby":  {side: atListener, needs: []need{withHolder, withStandbyListener}},
	"http_forwarded": {side: atListener, needs: []need{withOwnHTTP}},
	"acme_dir":       {side: atListener, needs: []need{withOwnHTTP}},
	"divert":         {side: atClients, guards: true, needs: []need{withOwnServers}}, // checkRun.diverts refuses it without listen
	"proxy_in":       {side: atListener, guards: true},
	"client_from": {
		side: atListener, guards: true, needs: []need{withAddresses},
		requires: []need{fails("needs http; without it, use proxy_in", func(s *setting) bool { return s.Listen.Text != "" && lacksRequests(s) })},
	},

	// TLS to clients.
	"acme ssl_certificate":                {side: atListener, guards: true},
	"ssl_key ssl_ocsp_response":           {side: atListener, guards: true, needs: []need{withCertificateFile}},
	"ssl_alpn":                            {side: atListener, guards: true, needs: []need{withTLSOrHTTP}},
	"ssl_ciphers ssl_option ssl_sni_path": {side: atListener, guards: true, needs: []need{withTLS}},

	// Client certificates.
	"ssl_client_certificate":  {side: atHandshake, guards: true, needs: []need{withTLSOnTheWay}},
	"ssl_ca_file ssl_ca_path": {side: atHandshake, guards: true, needs: []need{withTLSOnTheWay, withChainOrClients}},
	"ssl_crl_file":            {side: atHandshake, guards: true, needs: []need{withTLSOnTheWay, withClientCertificates}},

	// For each client, wherever it has arrived.
	"abuse conn_max http protocol tcp_nodelay": {side: atClients},
	"survive":                         {side: atClients, needs: []need{withSomethingToSurvive}},
	"client_conn_max client_rate":     {side: atClients, guards: true, needs: []need{withAddresses, withConnections}},
	"client_acl":                      {side: atClients, guards: true, needs: []need{withAddresses}},
	"client_exempt_acl client_prefix": {side: atClients, needs: []need{withClientLimits}},
	"idle_timeout":                    {side: atClients, needs: []need{withOwnClients}},
	"server discover emergency":       {side: atClients, needs: []need{withClientsLeft}},

	// For each request.
	"compress error_page response_timeout": {side: atClients, needs: []need{withHTTP}},
	"http_connect":                         {side: atServers, needs: []need{withHTTP}},
	"http_log":                             {side: atClients, needs: []need{withHTTP, withLogOfOnlyNode}, awaits: withAccessLog},
	"http_log_fields":                      {side: atClients, needs: []need{withHTTPLog}},
	"respond":                              {side: atClients, requires: []need{fails("needs http", lacksRequests)}},
	"header":                               {side: atClients, requires: []need{fails("needs http", lacksRequests)}},
	"redirect":                             {side: atClients, requires: []need{fails("needs http", redirectLacksRequests)}},
	"auth path":                            {side: atClients, guards: true, needs: []need{withASite}}, // checkRun.restrictions checks the needs of each line
	"body_max":                             {side: atClients, guards: true, requires: []need{fails("needs http", lacksRequests)}},
	"maintenance": {
		side: atClients, guards: true,
		requires: []need{fails("needs http; without it, set the servers to state maint", maintenanceLacksRequests)},
	},
	"request_rate": {
		side: atClients, guards: true, needs: []need{withAddresses},
		requires: []need{fails("needs http; without it, use client_rate", lacksRequests)},
	},

	// The choice of a server, and the connection to it.
	"balance": {
		side:     atServers,
		requires: []need{fails("hash needs http to find a key", func(s *setting) bool { return s.HashesKey() && lacksRequests(s) })},
	},
	"hash leastconn prio roundrobin weight weighted_roundrobin":           {side: atServers},
	"blacklist clients_max follow retries slow_start stubborn tracking":   {side: atServers},
	"idlers keepalive pending_max proxy_out source tcp_fastclose timeout": {side: atServers},
	"health":            {side: atServers},
	"on_down":           {side: atServers, needs: []need{withHealthForReset}},
	"transparent":       {side: atServers, needs: []need{withoutSource}},
	"sticky cookie":     {side: atServers, needs: []need{withHTTPForCookie}},
	"cookie_attributes": {side: atServers, needs: []need{withCookie}},
	"http_reuse":        {side: atServers, needs: []need{withHTTP}},
	"queue":             {side: atServers, awaits: withServerLimit},
	"queue_timeout":     {side: atServers, needs: []need{withQueue}},
	"resolve":           {side: atServers, awaits: withHostNames},
	"discover_keep":     {side: atServers, awaits: withDiscovery},
	"on_down_after":     {side: atServers, needs: []need{withOnDown}},

	// TLS to servers.
	"ssl_servers":         {side: atServers, guards: true, needs: []need{withClientsLeft}},
	"ssl_servers_name":    {side: atServers, guards: true, needs: []need{withServerTLS}},
	"ssl_servers_ca_file": {side: atServers, guards: true, needs: []need{withServerTLS, withVerifiedServers}},

	// Health checks.
	"health_all_down health_fall health_fast_interval health_interval": {side: atServers, needs: []need{withHealth}},
	"health_port health_rise health_timeout single_primary":            {side: atServers, needs: []need{withHealth}},
	"health_host":          {side: atServers, needs: []need{withHealth, withCheck("http", "https", "tls")}},
	"health_header":        {side: atServers, needs: []need{withHealth, withCheck("http", "https")}},
	"health_database":      {side: atServers, needs: []need{withHealth, withCheck("postgres")}},
	"health_password_file": {side: atServers, needs: []need{withHealth, withLogin}},
	"health_user":          {side: atServers, needs: []need{withHealth, withLogin, withPasswordForRedis}},

	// Settings of no service.
	"acme_dns_key_file":               {awaits: withDNSUpdates},
	"acme_dns_delay acme_dns_domains": {needs: []need{withACMEDNS}},
	"web_anonymous":                   {needs: []need{withViewerTokens}},
	"notify_run_as":                   {needs: []need{withNotify}},
	"track_run_as":                    {needs: []need{withTrack, withTrackedProgram}},
	"track_password_file track_user":  {needs: []need{withTrack, withTrackedLogin}},
	"track_all_down track_expect track_fall track_fast_interval track_host track_interval track_rise track_timeout": {needs: []need{withTrack}},

	// These need nothing, or something that may be in the node's other file or come by a command.
	"listen service acl control_acl geoip_db drain_timeout transfer_drain":          {},
	"acme_account acme_ca_file acme_dns acme_eab_file acme_server":                  {},
	"abort_on_error access_log access_log_format ascii debug log web_stats":         {},
	"allow_exit allow_local chroot data_dir foreground pid_file stored_config user": {},
	"control control_anonymous control_tokens metrics web web_certificate":          {},
	"announce anycast cluster cluster_key gateway notify notify_servers":            {},
	"peers preempt quorum_loss self timing track vip":                               {},
})

func byKeyword(rows map[string]declaration) map[string]declaration {
	all := map[string]declaration{}
	for words, d := range rows {
		for word := range strings.FieldsSeq(words) {
			if _, twice := all[word]; twice {
				panic("config: two declarations of " + word)
			}
			all[word] = d
		}
	}
	return all
}

// fails builds a need that is not met if the condition holds.
func fails(why string, condition func(*setting) bool) need {
	return func(s *setting) string {
		if condition(s) {
			return why
		}
		return ""
	}
}

// with builds the need for another setting.
func with(what string, has func(*setting) bool) need {
	return fails("has no effect without "+what, func(s *setting) bool { return !has(s) })
}

// ofNode builds the need for a node-local setting. The need counts as met in a site file, whose check
// cannot see the local settings.
func ofNode(what string, has func(*config.Local) bool) need {
	return with(what, func(s *setting) bool { return has(&s.all.Local) || config.IsSiteFile(s.all.Local.File) })
}

var (
	withHolder = ofNode("a vip: no node stands by", (*config.Local).HasHolder)

	withOwnHTTP       = with("http", func(s *setting) bool { return s.HTTP.Heads })
	withHTTP          = with("http", hasHTTP)
	withHTTPForCookie = with("http", func(s *setting) bool { return s.HTTP.Cookie == "" || hasHTTP(s) })
	withCookie        = with("cookie", func(s *setting) bool { return s.HTTP.Cookie != "" })
	withAccessLog     = ofNode("access_log; with stored_config, that line belongs in pen.conf", func(l *config.Local) bool { return l.AccessLog != "" })

	withTLS     = with("ssl_certificate", func(s *setting) bool { return s.TLS.Enabled() })
	withHTTPLog = with("http_log", func(s *setting) bool {
		return slices.ContainsFunc(slices.Concat(s.entries(), s.all.View.Reachable(s.Service)), func(o *state.Service) bool {
			return o.HTTP.Log
		})
	})
	withTLSOrHTTP          = with("ssl_certificate", func(s *setting) bool { return s.TLS.Enabled() || s.HTTP.Heads })
	withCertificateFile    = with("ssl_certificate", func(s *setting) bool { return s.TLS.Certificate != "" })
	withClientCertificates = with("ssl_client_certificate", func(s *setting) bool { return s.TLS.Client != state.ClientCertificateOff })
	withServerTLS          = with("ssl_servers", func(s *setting) bool { return s.ServerTLS.Mode != state.ServerTLSOff })
	withVerifiedServers    = with("ssl_servers verify", func(s *setting) bool { return s.ServerTLS.Mode == state.ServerTLSVerify })

	withClientLimits = with("client_conn_max and client_rate", func(s *setting) bool { return s.ClientLimits.Any() || s.LimitsRequests() })
	withConnections  = fails("has no effect in a service that only answers routed requests: use request_rate", func(s *setting) bool {
		return s.Listen.Text == "" && s.HTTP.AnswersAll()
	})
	withAddresses = fails("has no effect on a Unix socket, whose clients have no address", func(s *setting) bool {
		return !s.someListener(func(l *state.Service) bool { return l.Listen.Path() == "" || !l.ProxyIn.None() })
	})

	withQueue       = with("queue", func(s *setting) bool { return s.Queue.Places > 0 })
	withDiscovery   = with("discover", func(s *setting) bool { return len(s.Discoveries) > 0 })
	withOnDown      = with("on_down close or reset", func(s *setting) bool { return s.OnDown != state.OnDownKeep })
	withServerLimit = fails("has no effect: no server has a max, so none is ever full", func(s *setting) bool { return !hasServerLimit(s.Service) })
	withHostNames   = fails("has no effect: no server is given by a name", func(s *setting) bool { return !hasHostNames(s.Service) })

	withHealth         = with("health", func(s *setting) bool { return config.HealthCheckOf(s.Service) != nil })
	withHealthForReset = fails("reset acts like on_down close without health", func(s *setting) bool {
		return s.OnDown == state.OnDownReset && config.HealthCheckOf(s.Service) == nil
	})
	withLogin            = with("health mysql, postgres or redis", func(s *setting) bool { return config.HealthCheckOf(s.Service).LogsIn() })
	withPasswordForRedis = with("health_password_file", func(s *setting) bool { return checkName(s.Service) != "redis" || s.Health.PasswordFile != "" })

	withACMEDNS    = with("acme_dns", func(s *setting) bool { return s.all.View.Global.ACME.DNS != state.DNSProvider{} })
	withDNSUpdates = with("acme_dns rfc2136", func(s *setting) bool { return s.all.View.Global.ACME.DNS.Host != "" })

	withViewerTokens = fails("none admits nobody without control_tokens", func(s *setting) bool {
		return s.all.Local.WebAnonymous == "none" && s.all.Local.Tokens == ""
	})

	withNotify         = with("notify", func(s *setting) bool { return s.all.Local.Notify != "" })
	withTrack          = with("track", someTrack(func(config.Track) bool { return true }))
	withTrackedProgram = with("track exec", someTrack(func(t config.Track) bool { return t.Program() != "" }))
	withTrackedLogin   = with("a mysql, postgres or redis check", someTrack(func(t config.Track) bool {
		check, err := health.ParseText(t.Check)
		return err == nil && check.LogsIn()
	}))
)

// someListener reports whether fits is true for any listening service through which clients reach the
// setting's service. It also returns true if no listener leads there yet.
func (s *setting) someListener(fits func(*state.Service) bool) bool {
	all := s.listeners()
	return len(all) == 0 || slices.ContainsFunc(all, fits)
}

// withLogOfOnlyNode is withAccessLog where one file has all lines. Shared settings also serve nodes without a log.
func withLogOfOnlyNode(s *setting) string {
	if s.all.Local.StoredConfig || s.all.Local.Clustered() {
		return ""
	}
	return withAccessLog(s)
}

func hasHTTP(s *setting) bool {
	return s.someListener(s.readsRequests)
}

// lacksRequests reports whether clients come to the service without being parsed as HTTP.
func lacksRequests(s *setting) bool {
	if s.Listen.Text != "" {
		return !s.HTTP.Heads || !config.ConnectsPerClient(s.Service)
	}
	return slices.ContainsFunc(s.entries(), func(from *state.Service) bool { return !s.readsRequests(from) })
}

func redirectLacksRequests(s *setting) bool {
	if s.HTTP.RedirectPort != 0 {
		return s.Listen.Text != "" && !s.HTTP.Heads
	}
	return lacksRequests(s)
}

func withClientsLeft(s *setting) string {
	if !s.routesAllAway() {
		return ""
	}
	if s.Routes["*"].Answer != "" {
		return "has no effect, because route * answers all clients"
	}
	return "has no effect, because route * sends all clients to service " + s.Routes["*"].To
}

// withOwnClients is the need of a setting that does not follow clients along a route. It is met if the
// service forwards clients itself, or if all targets of its routes have the setting too.
func withOwnClients(s *setting) string {
	if s.forwards() {
		return ""
	}
	if lacking := slices.DeleteFunc(s.targets(), func(to *state.Service) bool {
		return (&setting{to, s.word, s.all}).isOn()
	}); len(lacking) > 0 {
		return "has no effect on routed clients" + belongsIn(lacking)
	}
	return ""
}

func withCheck(names ...string) need {
	return func(s *setting) string {
		if name := checkName(s.Service); !slices.Contains(names, name) {
			return "has no effect on health " + name
		}
		return ""
	}
}

func someTrack(fits func(config.Track) bool) func(*setting) bool {
	return func(s *setting) bool { return slices.ContainsFunc(s.all.Local.Tracking.Tracks, fits) }
}

// hasHostNames reports whether s has anything to look up.
func hasHostNames(s *state.Service) bool { return len(s.Discoveries) > 0 || config.HasNamedServers(s) }

// withOwnServers is the need of `divert`, which takes only requests for the service's own servers.
func withOwnServers(s *setting) string {
	if s.Serverless() && s.Emergency == nil {
		return "has no effect without servers, since it takes only the requests for them, and none that a route matches: remove it, and restrict the route's target itself"
	}
	if s.HTTP.AnswersAll() {
		return "has no effect, since this service answers every request itself"
	}
	return withClientsLeft(s)
}

// A need is a precondition of a setting. It returns "" if it is met, and otherwise the part of the
// message that follows the keyword.
type need func(*setting) string

func onItsSide(side side) need {
	return func(s *setting) string {
		reached := len(s.listeners()) > 0 || !s.all.Listening() // a file without any listener has its own error
		switch {
		case side == anywhere, !reached && side != atListener && side != atHandshake && s.isAsked():
		case !reached && s.Name == state.DefaultService && !s.HasServers():
			return "has no effect outside a service: put it below a `service` line, or below `defaults`"
		case !reached && (side != atServers || !s.HasServers()):
			return "has no effect without listen or a route to this service"
		case side == atListener && s.Listen.Text == "" && len(s.entries()) > 0:
			return "has no effect without listen" + belongsIn(s.entries())
		case side == atServers && !s.HasServers() && !s.forwards():
			return "has no effect without servers" + belongsIn(s.targets())
		}
		return ""
	}
}

// itsEngine is a need of every keyword: the service's engine (TCP, UDP or direct) must honour the
// keyword's options, according to the option table of package state.
func itsEngine(s *setting) string {
	for _, o := range s.options() {
		switch e := s.Engine(); {
		case o.Global(), o.HonouredBy(e), !s.differs(o):
		case e == state.EngineDirect:
			return "has no effect with dsr_if"
		case o.HonouredBy(state.EngineStreams):
			return "has no effect with protocol udp"
		case o.HonouredBy(state.EngineDatagrams):
			return "has no effect without protocol udp"
		default:
			return "has no effect without dsr_if"
		}
	}
	return ""
}

// withSomethingToSurvive is the need of `survive`. The check of a site file cannot see the virtual addresses.
func withSomethingToSurvive(s *setting) string {
	l := &s.all.Local
	if why := config.SurviveObstacle(s.Service, l); why != "" && !config.ResetsClients(s.Service, l) && !config.IsSiteFile(l.File) {
		return "has no effect " + why
	}
	return ""
}

// withStandbyListener is a need of `serve_standby`: a standby has no virtual address.
func withStandbyListener(s *setting) string {
	if s.Listen.Text == "" || !onlyVirtual(s.Listen, s.all.Local.Virtual()) {
		return ""
	}
	return fmt.Sprintf("has no effect with listen %s, which is only on virtual addresses: use listen %s",
		config.WithFurtherPorts(s.Listen.Text, &s.Settings), config.WithFurtherPorts(fmt.Sprint("*:", s.Listen.Addr.Port()), &s.Settings))
}

// hasServerLimit reports whether a server of s can be full.
func hasServerLimit(s *state.Service) bool {
	for _, d := range s.Discoveries {
		if d.Soft > 0 {
			return true
		}
	}
	return slices.ContainsFunc(s.Servers, func(v state.Server) bool { return v.Soft > 0 })
}

// withoutSource is the need of `transparent`.
func withoutSource(s *setting) string {
	if s.Source.IsValid() {
		return "has no effect: source comes first, and the servers see " + s.Source.String()
	}
	return ""
}

// withTLSOnTheWay is the need of the settings about client certificates.
func withTLSOnTheWay(s *setting) string {
	switch {
	case s.all.behindTLS[s.Name]:
		return ""
	case s.Listen.Text == "" && len(s.entries()) > 0:
		return "has no effect without a listener that ends the TLS of this service's clients"
	}
	return withTLS(s)
}

// withChainOrClients is the need of the CAs. In a service that ends TLS itself, they may complete its chain.
func withChainOrClients(s *setting) string {
	if s.TLS.Enabled() && (s.Listen.Text != "" || len(s.entries()) == 0) {
		return ""
	}
	if !s.TLS.AsksClients() {
		return "has no effect without `ssl_client_certificate require` or `request` in this service"
	}
	return ""
}

// maintenanceLacksRequests is lacksRequests for `maintenance`, which resets the clients that a listener
// passes through.
func maintenanceLacksRequests(s *setting) bool {
	if s.Listen.Text != "" {
		return lacksRequests(s)
	}
	return slices.ContainsFunc(s.entries(), func(from *state.Service) bool {
		return !from.HTTP.Heads && s.all.ways.usual[way{from.Name, s.Name}]
	})
}

// withASite is a need that is not met by a service that only redirects to HTTPS, since restrictions do
// not apply to that redirect.
func withASite(s *setting) string {
	if s.HTTP.RedirectPort != 0 && len(s.Routes) == 0 && !s.HasServers() {
		return "has no effect on redirect https: it belongs in the service that has the site"
	}
	return ""
}
