package policy_test

import (
	"errors"
	"net/netip"
	"strings"
	"testing"

	"pen/proxy/internal/policy"
	"pen/state"
)

const (
	askSSO = "auth forward sso /check Remote-User; "
	sso    = "service sso; " + server + "; "
)

func TestAPasswordIsHashedOnceEvenAcrossChanges(t *testing.T) {
	const lines = "path /a auth basic /admins; path /b client_acl office; path /b auth basic /users; "
	s := newSite(t, lines+server)
	equal(t, "first checks", len(s.expect("front /b/", clerk, "GET /b/", password("ann:secret")).checks), 1)
	s.configure("body_max 1; " + lines + server)
	got := s.expect("front /b/", clerk, "GET /b/", password("ann:secret"))
	equal(t, "later checks", len(got.checks), 0)
	equal(t, "user", got.User, "ann")
}

func TestTheRealmIsTheLinesPath(t *testing.T) {
	s := newSite(t, "auth basic /users except /a; path /a auth basic /admins; "+server)
	for _, credentials := range []string{"", password("ann:wrong")} {
		contains(t, s.expect("401 front", clerk, "GET /", credentials).Response.Fields, `Basic realm="/"`, true)
		contains(t, s.expect("401 front", clerk, "GET /a", credentials).Response.Fields, `Basic realm="/a"`, true)
	}
}

func TestEachDifferentCheckIsMadeOnce(t *testing.T) {
	for line, want := range map[string]int{
		askSSO:                                    1,
		"auth forward sso /other Remote-User; ":   2,
		"auth forward sso /check Remote-Group; ":  2,
		"auth forward other /check Remote-User; ": 2,
		"auth basic /users; ":                     2,
	} {
		s := newSite(t, askSSO+toApp+app+line+sso+"service other; "+server)
		got := s.expect("app /", clerk, "GET /", session, password("ann:secret"))
		equal(t, line, len(got.checks), want)
		contains(t, got.checks[want-1], "/check", !strings.Contains(line, "/other") && !strings.Contains(line, "basic"))
	}
}

func TestADeniedClientTriesNoPassword(t *testing.T) {
	s := newSite(t, "auth basic /users; "+toApp+app+"client_acl office")
	got := s.expect("403 app", stranger, "GET /", password("ann:secret"))
	equal(t, "checks", len(got.checks), 0)
	equal(t, "reason", got.Reason, policy.ClientDenied)
}

func TestAWaitingRequestIsRefusedUntilItsVerdict(t *testing.T) {
	c := newSite(t, askSSO+toApp+app+sso).connect(clerk)
	c.parse(headOf("GET /", session))
	equal(t, "service", c.Service, nil)
	equal(t, "answerer", nameOf(c.Answerer), "app")
	equal(t, "reason", c.Reason, policy.AuthFailed)
	equal(t, "status", c.Response.Status, 503)
	check := c.NextCheck()
	equal(t, "owner", nameOf(check.Owner), "front")
	equal(t, "asked", nameOf(check.Asked), check.AskedName)
	equal(t, "has a gateway", check.Gateway != nil, true)
	equal(t, "error", errors.Is(c.send("GET /", breakGateway).Err, errGateway), true)
}

func TestTheGatewayIsAskedOnlyAboutAClearPath(t *testing.T) {
	s := newSite(t, askSSO+server+"; route */app app strip /v2; "+app+sso)
	for _, request := range []string{"GET /a/../b", "GET /a#b", "GET /app/a#b"} {
		s.expect("400 front", clerk, request, session)
	}
	contains(t, s.expect("app /v2/a", clerk, "GET /app/a", session).checks[0], "X-Forwarded-Uri: /app/a\r\n", true)
}

func TestTheQueryGetsTheGatewaysHostOnlyOnRequest(t *testing.T) {
	for word, want := range map[string]string{"": "www.test", "host": "sso.test"} {
		s := newSite(t, "auth forward sso /check "+word+"; "+server+"; "+sso+"header request set Host sso.test")
		contains(t, s.expect("front /", clerk, "GET /", session).checks[0], "\nHost: "+want+"\r\n", true)
	}
	missing := state.SetRestriction{Service: "front", Rule: state.Restriction{Kind: state.RestrictForward, Value: "gone", URI: "/", Headers: "host"}}
	newSite(t, server, missing).expect("503 front", clerk, "GET /", session)
}

func TestWhichServicesTakeQueries(t *testing.T) {
	for line, want := range map[string]bool{
		"":                          true,
		"maintenance except office": true,
		"maintenance":               false,
		"respond 200":               false,
		"dummy":                     false,
		"protocol udp":              false,
	} {
		equal(t, line, newSite(t, sso+line).services["sso"].TakesQueries(netip.MustParseAddr(clerk)), want)
	}
}

func TestAMissingPasswordFileIsReported(t *testing.T) {
	equal(t, "missing", errors.Is(newSite(t, "path /a auth basic /missing; path /b auth basic /users").buildErr, errNoFile), true)
	equal(t, "present", newSite(t, "auth basic /users").buildErr, nil)
}

func TestOnlyLocalPasswordFilesAreWatched(t *testing.T) {
	stored := state.SetRestriction{Service: "front", Rule: state.Restriction{Path: "/c", Kind: state.RestrictBasic, Value: "stored:admins"}}
	s := newSite(t, "path /a auth basic /users; path /b auth basic /users; path /d deny", stored)
	equal(t, "files", len(s.services["front"].LocalFiles()), 1)
}

func TestWhatAListenerLeadsTo(t *testing.T) {
	type facts struct{ routes, restricted, credentials, logs bool }
	const diverted = server + "; divert method PUT app; divert method POST sso; "
	for lines, want := range map[string]facts{
		server:                       {},
		"http_log; path /a deny":     {restricted: true, logs: true},
		"auth basic /users":          {restricted: true, credentials: true},
		toApp + app:                  {routes: true},
		toApp + app + "path /a deny": {routes: true},
		toApp + app + "http_log; " + askSSO + sso:               {routes: true, credentials: true, logs: true},
		toApp + "route a.test sso; " + app + sso + "http_log":   {routes: true, logs: true},
		toApp + "route a.test sso; " + app + "http_log; " + sso: {routes: true, logs: true},
		toApp + app + "ssl_client_certificate require":          {routes: true},
		diverted + app + sso:                                    {},
		diverted + app + "http_log; " + askSSO + sso:            {credentials: true, logs: true},
	} {
		f := newSite(t, lines).services["front"]
		equal(t, lines, facts{f.HasRoutes(), f.IsRestricted(), f.TakesCredentials(), f.MayLogRequests()}, want)
	}
}
