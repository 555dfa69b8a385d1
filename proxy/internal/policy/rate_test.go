package policy_test

import (
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"pen/proxy/internal/policy"
)

// fates sends requests on one connection, and returns their results.
func fates(c *conn, requests ...string) string {
	var all []string
	for _, request := range requests {
		all = append(all, c.send(request).String())
	}
	return strings.Join(all, ", ")
}

func TestWhatCountsTowardsARate(t *testing.T) {
	const once, twice = "request_rate 1/3600; ", "request_rate 2/3600; "
	const routed = server + "; route */app app; "
	for _, c := range []struct{ lines, requests, want string }{
		{twice + server, "GET /,GET /,GET /", "front /, front /, 429 front"},
		{"request_rate 1/3600 count; " + server, "GET /,GET /", "front /, front /"},
		{once + "client_exempt_acl office; " + server, "GET /,GET /", "front /, front /"},
		{once + "respond 410", "GET /,GET /", "410 front, 429 front"},
		{once + server, "CONNECT a:1,GET /", "405 front, front /"},
		{once + routed + app, "GET /app,GET /app", "app /app, 429 front"},
		{routed + app + once, "GET /,GET /app,GET /app,GET /", "front /, app /app, 429 app, front /"},
		{"path /a " + once + server, "GET /a,GET /b,GET /a,GET /b", "front /a, front /b, 429 front, front /b"},
		{"path / " + once + "path /a deny; " + server, "GET /a,GET /b", "403 front, front /b"},
		{"path / " + once + "auth basic /users; " + server, "GET /,GET /", "401 front, 429 front"},
		{"path /a " + once + "path /a/b " + twice + server, "GET /a/b,GET /a/b", "front /a/b, 429 front"},
	} {
		equal(t, c.lines, fates(newSite(t, c.lines).connect(clerk), strings.Split(c.requests, ",")...), c.want)
	}
}

func TestARequestThatIsDecidedAgainCountsOnce(t *testing.T) {
	for _, line := range []string{"request_rate 2/3600", "path / request_rate 2/3600"} {
		c := newSite(t, line+"; "+server).connect(clerk)
		for _, want := range []string{"front /", "front /", "429 front"} {
			c.parse(headOf("GET /"))
			equal(t, line, c.send("GET /").String(), want)
		}
	}
}

func TestARequestOverTheEntrysRateCostsNothingAtTheTarget(t *testing.T) {
	const target = toApp + app + "request_rate 2/3600"
	s := newSite(t, "request_rate 1/3600; "+target)
	equal(t, "limited", fates(s.connect(clerk), "GET /", "GET /"), "app /, 429 front")
	s.configure(target)
	equal(t, "unlimited", fates(s.connect(clerk), "GET /", "GET /"), "app /, 429 app")
}

func TestCountsLastWhileTheirRateDoes(t *testing.T) {
	for _, line := range []string{"request_rate ", "path / request_rate "} {
		lines := "path /a request_rate 9/1; path / client_acl office; " + server + "; " + line
		s := newSite(t, lines+"1/3600")
		s.expect("front /", clerk, "GET /")
		s.configure("body_max 1; " + lines + "1/3600")
		s.expect("429 front", clerk, "GET /")
		s.configure(lines + "1/7200")
		s.expect("front /", clerk, "GET /")
		s.configure("client_prefix 24 64; " + lines + "1/7200")
		s.expect("front /", clerk, "GET /")
		s.expect("429 front", "192.0.2.2", "GET /")
	}
}

func TestALinesCountsLastIfItIsTheOnlyOne(t *testing.T) {
	const lines = "path / request_rate 1/3600; " + server
	s := newSite(t, lines)
	s.expect("front /", clerk, "GET /")
	s.configure(lines)
	s.expect("429 front", clerk, "GET /")
}

func TestAClientThatBecomesExemptIsNoLongerOverItsRate(t *testing.T) {
	s := newSite(t, "request_rate 1/3600; "+server)
	s.expect("front /", clerk, "GET /")
	s.configure("request_rate 1/3600; client_exempt_acl office; " + server)
	equal(t, "preview", s.services["front"].Preview(netip.MustParseAddr(clerk)), 0)
}

func TestARefusalSaysWhenToRetryAndIsLoggedRarely(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, "request_rate 1/60; "+server)
		s.expect("front /", clerk, "GET /")
		time.Sleep(time.Second / 2)
		for range 3 {
			equal(t, "Retry-After", s.expect("429 front", clerk, "GET /").Response.RetryAfter, 60)
		}
		equal(t, "log lines", strings.Count(s.log.String(), "\n"), 1)
		time.Sleep(30 * time.Second)
		s.expect("429 front", clerk, "GET /")
		contains(t, s.log.String(), "service=front client=192.0.2.1 limit=1/60 requests=3\n", true)
		excess, _, limited := s.services["front"].RateStats()
		equal(t, "excess", excess, 4)
		equal(t, "limited", limited, true)
		time.Sleep(30 * time.Second)
		s.expect("front /", clerk, "GET /")
	})
}

func TestForgottenClientsAreCounted(t *testing.T) {
	for line, wantLimited := range map[string]bool{"request_rate 1/3600": true, "path / request_rate 1/3600": false} {
		s := newSite(t, line+"; path /a deny; conn_max 10; "+server)
		head, client := headOf("GET /"), netip.MustParseAddr("10.0.0.0")
		for range 20_000 {
			client = client.Next()
			s.connect(client.String()).parse(head)
		}
		_, forgotten, limited := s.services["front"].RateStats()
		equal(t, line+": has forgotten", forgotten > 0, true)
		equal(t, line+": limited", limited, wantLimited)
	}
}

func TestPreviewSaysWhatARequestWouldGet(t *testing.T) {
	for lines, want := range map[string]policy.Reason{
		"":                          0,
		"request_rate 1/3600":       policy.RequestRate,
		"request_rate 2/3600":       0,
		"request_rate 1/3600 count": 0,
		"request_rate 1/3600; client_exempt_acl blocked": policy.RequestRate,
		"maintenance":                    policy.Maintenance,
		"maintenance except office":      policy.Maintenance,
		"maintenance; client_acl office": 0,
		"respond 400":                    policy.Responded,
		"respond 200":                    0,
		"respond 400; client_acl office": 0,
		"respond 400; " + toApp + app:    0,
	} {
		s := newSite(t, server+"; "+lines)
		s.connect(stranger).send("GET /")
		for range 2 {
			equal(t, lines, s.services["front"].Preview(netip.MustParseAddr(stranger)), want)
		}
	}
}
