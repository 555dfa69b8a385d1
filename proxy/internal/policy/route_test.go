package policy_test

import (
	"net/netip"
	"testing"

	"pen/proxy/internal/policy"
	"pen/state"
)

func nameOf(s *policy.Service) string {
	if s == nil {
		return "none"
	}
	return s.Owner.(string)
}

func TestUnusualTargets(t *testing.T) {
	const (
		byPath   = server + "; route */app app; " + app + "http_connect"
		stripped = server + "; route */app app strip; route */app/b app; " + app
		prefixed = "route * app strip /v2; " + app + "http_connect"
		byName   = "route www.test app; " + app
	)
	for _, c := range []struct{ lines, request, want string }{
		{byPath, "GET //app/a", "app /app/a"},
		{byPath, "GET /%61pp/a", "app /app/a"},
		{byPath, "GET /%62", "front /%62"},
		{byPath, "GET /b/../app", "400 front"},
		{byPath, "GET http:/app", "400 front"},
		{byPath, "GET /b#c", "front /b#c"},
		{byPath, "GET /b?c#/../app", "front /b?c#/../app"},
		{byPath, "GET /b#/../app", "400 front"},
		{byPath, "GET /app#b", "400 front"},
		{stripped, "GET /app/b#c", "400 front"},
		{stripped, "GET //app/a?b", "app /a?b"},
		{prefixed, "GET /a", "app /v2/a"},
		{prefixed, "GET /../a", "400 front"},
		{prefixed, "GET http:/a", "400 front"},
		{prefixed, "OPTIONS *", "app *"},
		{prefixed, "CONNECT www.test:443", "400 front"},
		{byName, "GET http:/a", "app http:/a"},
		{"http_connect; acme_dir /www; " + server, "CONNECT /a", "front /a"},
	} {
		newSite(t, c.lines).expect(c.want, clerk, c.request)
	}
}

func TestRedirectToGetsThePathThatTheRouteLeaves(t *testing.T) {
	for route, want := range map[string]string{"": "/app/a?b", "strip": "/a?b", "strip /v2": "/v2/a?b"} {
		s := newSite(t, "route */app app "+route+"; service app; redirect to https://b.test$path")
		equal(t, route, s.expect("302 app", clerk, "GET /app/a?b").Response.Location, "https://b.test"+want)
	}
}

func TestARedirectingPortDoesNotRedirectHTTPS(t *testing.T) {
	const https = "X-Forwarded-Proto: https"
	for lines, want := range map[string]string{
		"":                                 "404 front",
		server:                             "front /",
		"emergency 10.0.0.1:80":            "front /",
		"ssl_certificate /certificate.pem": "front /", // backend then finds no server
	} {
		newSite(t, behindCDN+"redirect https; "+lines).expect(want, cdn, "GET /", https)
	}
}

func TestRoutesOfClientsWithoutHTTP(t *testing.T) {
	const ssh = "service ssh; " + server
	office, outside := netip.MustParseAddr(clerk), netip.MustParseAddr(stranger)
	s := newSite(t, "no http; client_acl office; route a.test app; route @nontls ssh; "+app+ssh)
	front := s.services["front"]
	equal(t, "a.test", nameOf(front.RouteByName(office, []byte("a.test"), false)), "app")
	equal(t, "b.test", nameOf(front.RouteByName(office, []byte("b.test"), false)), "none")
	equal(t, "no TLS", nameOf(front.RouteWithoutTLS(office)), "ssh")
	equal(t, "denied, a.test", nameOf(front.RouteByName(outside, []byte("a.test"), false)), "front")
	equal(t, "denied, no TLS", nameOf(front.RouteWithoutTLS(outside)), "none")
	equal(t, "no routes, no TLS", nameOf(s.services["app"].RouteWithoutTLS(office)), "none")

	s.configure("no http; route a.test app; route * ssh; " + app + ssh)
	equal(t, "two names", nameOf(front.RouteByName(office, []byte("a.test,b.test"), false)), "none")
	equal(t, "no route for no TLS", nameOf(front.RouteWithoutTLS(office)), "none")
}

func TestAnEndedConnectionTakesNoPassthroughRoute(t *testing.T) {
	front := newSite(t, "no http; acme a.test; route a.test app passthrough; "+app).services["front"]
	for isEnded, want := range map[bool]string{false: "app", true: "none"} {
		equal(t, "target", nameOf(front.RouteByName(netip.MustParseAddr(clerk), []byte("a.test"), isEnded)), want)
	}
}

func TestATargetThatServesNoTCPGetsNothing(t *testing.T) {
	udp := state.Set{Service: "app", Option: state.OptProtocol, Value: state.Int(int(state.UDP))}
	s := newSite(t, server+"; route */app app; divert method PUT app; "+app, udp)
	s.expect("404 front", clerk, "GET /app")
	equal(t, "reason", s.expect("503 front", clerk, "PUT /").Reason, policy.NoServer)
}

func TestRoutesLastWhileTheLinesDo(t *testing.T) {
	s := newSite(t, toApp+app)
	s.configure("maintenance; " + toApp + app)
	s.expect("503 app", clerk, "GET /app")
	s.configure("route a.test app; " + app)
	s.expect("404 front", clerk, "GET /")
}

func TestAMigratedBareServicePassesNoTunnels(t *testing.T) {
	unasked := func(service string) state.Op {
		return state.Set{Service: service, Option: state.OptHTTPConnect, Value: state.Int(int(state.ConnectKept))}
	}
	newSite(t, server, unasked("front")).expect("405 front", clerk, "CONNECT www.test:443")
	newSite(t, toApp+app+"listen 8081; http", unasked("app")).expect("405 app", clerk, "CONNECT www.test:443")
}

func TestAnAnswerInARoute(t *testing.T) {
	const routes = "route */app app; route old.test redirect to https://www.test$path 301; route *=/app/ping respond 200 a  b\\n; "
	s := newSite(t, routes+"route */gone nocase respond 410; route a.test respond; "+app+"service respond; "+server)
	moved := s.expect("301 front", clerk, "GET //a/b?c", "Host: old.test")
	equal(t, "location", moved.Response.Location, "https://www.test//a/b?c")
	equal(t, "reason", moved.Reason, policy.Redirected)
	equal(t, "body", s.expect("200 front", clerk, "GET /app/ping").Response.Body, "a  b\n")
	s.expect("app /app/ping/more", clerk, "GET /app/ping/more")
	s.expect("410 front", clerk, "GET /GONE/x")
	s.expect("400 front", clerk, "GET /app/../gone")
	s.expect("respond /", clerk, "GET /", "Host: a.test")
	equal(t, "a relayed client is refused", s.services["front"].RouteByName(netip.Addr{}, []byte("old.test"), false), nil)

	// The redirect of a route shows the site, even where the other requests are sent to HTTPS unchecked.
	s.configure("redirect https; path /closed deny; " + routes + app)
	s.expect("403 front", clerk, "GET /closed", "Host: old.test")
	equal(t, "location", s.expect("301 front", clerk, "GET /closed").Response.Location, "https://www.test/closed")
}
