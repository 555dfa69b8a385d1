package checks

import (
	"fmt"
	"slices"

	"pen/internal/config"
	"pen/internal/health"
	"pen/state"
)

// A need is the condition behind a config.Need. It returns "" if it is met, and otherwise the part of the
// message that follows the keyword.
type need func(*setting) string

// needs has the condition of each need that a keyword can declare.
var needs = map[config.Need]need{
	config.NeedOwnHTTP:       with("http", func(s *setting) bool { return s.HTTP.Heads }),
	config.NeedHTTP:          with("http", hasHTTP),
	config.NeedHTTPForCookie: with("http", func(s *setting) bool { return s.HTTP.Cookie == "" || hasHTTP(s) }),
	config.NeedHTTPLog: with("http_log", func(s *setting) bool {
		return slices.ContainsFunc(slices.Concat(s.entries(), s.all.View.Reachable(s.Service)), func(o *state.Service) bool {
			return o.HTTP.Log
		})
	}),
	config.NeedCookie: with("cookie", func(s *setting) bool { return s.HTTP.Cookie != "" }),
	config.NeedSite:   withASite,

	config.NeedRequests:              fails("needs http", lacksRequests),
	config.NeedRequestsOrClientRate:  fails("needs http; without it, use client_rate", lacksRequests),
	config.NeedRequestsOrProxyIn:     fails("needs http; without it, use proxy_in", func(s *setting) bool { return s.Listen.Text != "" && lacksRequests(s) }),
	config.NeedRequestsOrServerState: fails("needs http; without it, set the servers to state maint", maintenanceLacksRequests),
	config.NeedRequestsForKey:        fails("hash needs http to find a key", func(s *setting) bool { return s.HashesKey() && lacksRequests(s) }),
	config.NeedRequestsToRedirect:    fails("needs http", redirectLacksRequests),

	config.NeedTLS:                withTLS,
	config.NeedTLSOrHTTP:          with("ssl_certificate", func(s *setting) bool { return s.TLS.Enabled() || s.HTTP.Heads }),
	config.NeedTLSOnTheWay:        withTLSOnTheWay,
	config.NeedCertificateFile:    with("ssl_certificate", func(s *setting) bool { return s.TLS.Certificate != "" }),
	config.NeedClientCertificates: with("ssl_client_certificate", func(s *setting) bool { return s.TLS.Client != state.ClientCertificateOff }),
	config.NeedUseOfCAs:           withChainOrClients,
	config.NeedServerTLS:          with("ssl_servers", func(s *setting) bool { return s.ServerTLS.Mode != state.ServerTLSOff }),
	config.NeedVerifiedServers:    with("ssl_servers verify", func(s *setting) bool { return s.ServerTLS.Mode == state.ServerTLSVerify }),

	config.NeedClientAddresses: withAddresses,
	config.NeedClientLimits:    with("client_conn_max and client_rate", func(s *setting) bool { return s.ClientLimits.Any() || s.LimitsRequests() }),
	config.NeedConnections: fails("has no effect in a service that only answers routed requests: use request_rate", func(s *setting) bool {
		return s.Listen.Text == "" && s.HTTP.AnswersAll()
	}),
	config.NeedClientsLeft: withClientsLeft,
	config.NeedOwnClients:  withOwnClients,
	config.NeedOwnServers:  withOwnServers,

	config.NeedDiscovery:   with("discover", func(s *setting) bool { return len(s.Discoveries) > 0 }),
	config.NeedHostNames:   fails("has no effect: no server is given by a name", func(s *setting) bool { return !hasHostNames(s.Service) }),
	config.NeedNoSource:    withoutSource,
	config.NeedOnDown:      with("on_down close or reset", func(s *setting) bool { return s.OnDown != state.OnDownKeep }),
	config.NeedQueue:       with("queue", func(s *setting) bool { return s.Queue.Places > 0 }),
	config.NeedServerLimit: fails("has no effect: no server has a max, so none is ever full", func(s *setting) bool { return !hasServerLimit(s.Service) }),

	config.NeedHealth:           with("health", func(s *setting) bool { return config.HealthCheckOf(s.Service) != nil }),
	config.NeedCheckWithHost:    withCheck("http", "https", "tls"),
	config.NeedHTTPCheck:        withCheck("http", "https"),
	config.NeedPostgresCheck:    withCheck("postgres"),
	config.NeedLogin:            with("health mysql, postgres or redis", func(s *setting) bool { return config.HealthCheckOf(s.Service).LogsIn() }),
	config.NeedPasswordForRedis: with("health_password_file", func(s *setting) bool { return checkName(s.Service) != "redis" || s.Health.PasswordFile != "" }),

	config.NeedHealthForReset: fails("reset acts like on_down close without health", func(s *setting) bool {
		return s.OnDown == state.OnDownReset && config.HealthCheckOf(s.Service) == nil
	}),
	config.NeedSomethingToSurvive: withSomethingToSurvive,
	config.NeedStandbyListener:    withStandbyListener,

	config.NeedACMEDNS:    with("acme_dns", func(s *setting) bool { return s.all.View.Global.ACME.DNS != state.DNSProvider{} }),
	config.NeedDNSUpdates: with("acme_dns rfc2136", func(s *setting) bool { return s.all.View.Global.ACME.DNS.Host != "" }),

	config.NeedAccessLog:     withAccessLog,
	config.NeedLogOfOnlyNode: withLogOfOnlyNode,
	config.NeedHolder:        ofNode("a vip: no node stands by", (*config.Local).HasHolder),
	config.NeedNotify:        with("notify", func(s *setting) bool { return s.all.Local.Notify != "" }),
	config.NeedTrack:         with("track", someTrack(func(config.Track) bool { return true })),
	config.NeedTrackedLogin: with("a mysql, postgres or redis check", someTrack(func(t config.Track) bool {
		check, err := health.ParseText(t.Check)
		return err == nil && check.LogsIn()
	})),
	config.NeedTrackedProgram: with("track exec", someTrack(func(t config.Track) bool { return t.Program() != "" })),
	config.NeedViewerTokens: fails("none admits nobody without control_tokens", func(s *setting) bool {
		return s.all.Local.WebAnonymous == "none" && s.all.Local.Tokens == ""
	}),
}

// lacks returns the message for the first of the needs that the setting does not meet, or "".
func (s *setting) lacks(all ...config.Need) string {
	for _, n := range all {
		if n == 0 {
			continue
		}
		if why := needs[n](s); why != "" {
			return why
		}
	}
	return ""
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
	withAddresses = fails("has no effect on a Unix socket, whose clients have no address", func(s *setting) bool {
		return !s.someListener(func(l *state.Service) bool { return l.Listen.Path() == "" || !l.ProxyIn.None() })
	})
	withTLS       = with("ssl_certificate", func(s *setting) bool { return s.TLS.Enabled() })
	withAccessLog = ofNode("access_log; with stored_config, that line belongs in pen.conf", func(l *config.Local) bool { return l.AccessLog != "" })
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

// onItsSide builds the need of every keyword that clients reach the service on that side.
func onItsSide(side config.Side) need {
	return func(s *setting) string {
		reached := len(s.listeners()) > 0 || !s.all.Listening() // a file without any listener has its own error
		switch {
		case side == config.Anywhere, !reached && side != config.AtListener && side != config.AtHandshake && s.isAsked():
		case !reached && s.Name == state.DefaultService && !s.HasServers():
			return "has no effect outside a service: put it below a `service` line, or below `defaults`"
		case !reached && (side != config.AtServers || !s.HasServers()):
			return "has no effect without listen or a route to this service"
		case side == config.AtListener && s.Listen.Text == "" && len(s.entries()) > 0:
			return "has no effect without listen" + belongsIn(s.entries())
		case side == config.AtServers && !s.HasServers() && !s.forwards():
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
