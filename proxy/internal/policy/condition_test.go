package policy_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"pen/proxy/internal/policy"
	"pen/test/lib/tier"
)

const (
	upgrade  = "Upgrade: websocket"
	asksCORS = "Access-Control-Request-Method: PUT"
	rightKey = "Authorization: Bearer 0123456789abcdef"
)

func TestWhichRequestsAConditionSelects(t *testing.T) {
	const listOfIPv6 = "acl six permit 2001:db8::/32; "
	for _, c := range []struct {
		condition, peer, method, field string
		applies                        bool
	}{
		{"if method PUT POST", clerk, "POST", "", true},
		{"if method PUT POST", clerk, "GET", "", false},
		{"if method PUT POST", clerk, "PUTS", "", false},
		{"if method GET", clerk, "HEAD", "", true},
		{"if method HEAD", clerk, "GET", "", false},
		{"unless method GET", clerk, "GET", "", false},
		{"unless method GET", clerk, "HEAD", "", false},
		{"unless method GET", clerk, "PUT", "", true},
		{"unless method GET", clerk, "get", "", true},
		{"if method PUT", clerk, "GEa", "", true},
		{"if method PUT", clerk, "zET", "", true},
		{"if method PUT", clerk, "A`|Z", "", false},
		{"unless method GET", clerk, "GET", upgrade, true},
		{"unless method OPTIONS", clerk, "OPTIONS", upgrade, true},
		{"unless method GET", clerk, "GET", "Upgrade-Insecure-Requests: 1", false},
		{"if method TRACE", clerk, "GET", upgrade, false},
		{"if method GET", clerk, "GET", upgrade, true},

		{"if client office", clerk, "GET", "", true},
		{"if client office", stranger, "GET", "", false},
		{"unless client office", clerk, "get", upgrade, false},
		{"unless client office", "::ffff:" + clerk, "GET", "", false},
		{"unless client office", stranger, "GET", "X-Forwarded-For: " + clerk, true},
		{"unless client six", "2001:db8::1", "GET", "", false},
		{"unless client office", "2001:db8::1", "GET", "", true},
		{"if client office", local, "GET", "", true},
		{"unless client office", local, "GET", "", true},
		{"unless client blocked", clerk, "GET", "", true},
		{"if client blocked", stranger, "GET", "", true},
		{"if client undefined", clerk, "GET", "", true},
		{"unless client 7", clerk, "GET", "", true},

		{"if header X-Debug", clerk, "GET", "x-debug:", true},
		{"if header X-Debug", clerk, "GET", "X-Debugger: 1", false},
		{"if header Via Old proxy", clerk, "GET", "Via: 1\r\nVIA: an old PROXY", true},
		{"if header Via Old proxy", clerk, "GET", "Via: old\r\nFrom: old proxy", false},
		{"if header User-Agent in /crawlers", clerk, "GET", "User-Agent: (ccbot/2)", true},
		{"if header User-Agent in /crawlers", clerk, "GET", "User-Agent: CCB", false},
		{"if header User-Agent in /crawlers", clerk, "GET", "From: CCBot", false},
	} {
		want := "front /a"
		if c.applies {
			want = "403 front"
		}
		s := newSite(t, listOfIPv6+"path /a deny "+c.condition+" except /a/open; "+server)
		t.Log(c.condition)
		s.expect(want, c.peer, c.method+" /a", c.field)
		s.expect("front /a/open", c.peer, c.method+" /a/open", c.field)
		s.expect("front /b", c.peer, c.method+" /b", c.field)
	}
}

func TestLinesWithOtherConditionsCountSeparatelyAndKeepTheirCounts(t *testing.T) {
	const lines = "path / request_rate 1/3600 if method PUT; path / request_rate 2/3600 if method POST; " + server
	s := newSite(t, lines)
	s.expect("front /", clerk, "PUT /")
	s.expect("front /", clerk, "POST /")
	s.configure("path / request_rate 1/3600 if method DELETE; " + lines)
	s.expect("429 front", clerk, "PUT /")
	s.expect("front /", clerk, "DELETE /")
	s.expect("front /", clerk, "POST /")
	s.expect("429 front", clerk, "POST /")
	s.expect("front /", clerk, "GET /")
}

func TestALineWithoutItsTextsRestrictsEverybody(t *testing.T) {
	s := newSite(t, "path /a deny if header Via in /missing; path /b request_rate 1/3600 if header Via in /missing; "+server)
	equal(t, "reason", s.expect("503 front", clerk, "GET /a").Reason, policy.AuthFailed)
	s.expect("front /b", clerk, "GET /b")
	s.expect("429 front", clerk, "GET /b")
	s.expect("front /c", clerk, "GET /c")
}

func TestWhichConditionsMakeAResponsePrivate(t *testing.T) {
	for line, want := range map[string]bool{
		"auth basic /users unless client office":              true,
		"path / deny unless client office":                    true,
		"path / deny if client cdn":                           true,
		"path / client_acl office if method GET":              true,
		"path / client_acl office unless method GET":          false,
		"auth basic /users unless method GET":                 false,
		"path / deny if header Via":                           false,
		"path /other deny unless client office":               false,
		"path / request_rate 9/1 unless client office":        false,
		"auth basic /users unless client office except /open": false,
	} {
		c := newSite(t, "client_from X-Forwarded-For cdn; "+line+"; "+server).connect(cdn)
		equal(t, line, c.send("GET /open", "X-Forwarded-For: "+clerk).String(), "front /open")
		equal(t, line, strings.Contains(c.response(), "private"), want)
	}
	c := newSite(t, "auth basic /users unless client office; "+server).connect(clerk)
	c.send("GET /")
	contains(t, c.response(), "private", false)
}

func TestOnlyAServiceThatTestsAMethodRemovesOverrides(t *testing.T) {
	for line, kept := range map[string]bool{"path /a deny if method TRACE": false, "path /a deny if client office": true} {
		for _, field := range []string{"X-HTTP-Method-Override: PUT", "x-http-method: PUT", "X_Method_Override: PUT"} {
			contains(t, newSite(t, line+"; "+server).expect("front /", clerk, "GET /", field).head, field, kept)
		}
	}
}

func TestAnExemptRequestLosesItsForgedIdentity(t *testing.T) {
	s := newSite(t, "auth forward sso / Remote-User unless method OPTIONS; "+server+"; service sso; "+server)
	got := s.expect("front /", clerk, "OPTIONS /", asksCORS, "Remote-User: root")
	equal(t, "checks", len(got.checks), 0)
	contains(t, got.head, "root", false)
	s.expect("302 front", clerk, "GET /")
}

func TestAuthExemptsOnlyAPreflightAndWithholdsItsBody(t *testing.T) {
	const (
		keys                     = "auth bearer /keys unless method OPTIONS; "
		whole, headOnly, refused = "whole", "head only", "refused"
	)
	for _, c := range []struct {
		lines  string
		fields []string
		want   string
	}{
		{keys + server, []string{asksCORS}, headOnly},
		{keys + server, []string{asksCORS, "Content-Length: 0"}, headOnly},
		{keys + server, nil, refused},
		{keys + server, []string{rightKey}, whole},
		{keys + server, []string{asksCORS, "Content-Length: 1"}, refused},
		{keys + server, []string{asksCORS, "Transfer-Encoding: chunked"}, refused},
		{keys + server, []string{asksCORS, "Connection: upgrade", upgrade}, refused},
		{keys + "respond 200 page", []string{asksCORS}, headOnly},
		{keys + "respond 200 page", []string{rightKey}, whole},
		{"route * app; service app; " + keys + server, []string{asksCORS}, headOnly},
		{keys + "auth forward sso /; " + server + "; service sso; " + server, []string{asksCORS, session}, headOnly},
		{"auth basic /users unless method POST OPTIONS; " + server, nil, refused},
		{"auth basic /users unless method GET OPTIONS; " + server, []string{asksCORS}, whole},
		{"auth basic /users unless method POST; " + server, []string{asksCORS}, refused},
		{"auth basic /users if method OPTIONS; " + server, []string{asksCORS}, refused},
		{"auth bearer /keys unless method OPTIONS except /a; " + server, []string{asksCORS}, whole},
		{"path / deny unless method OPTIONS; " + server, nil, whole},
	} {
		client := newSite(t, c.lines).connect(clerk)
		r, got := client.send("OPTIONS /a", c.fields...), headOnly
		switch {
		case r.status == http.StatusUnauthorized:
			got = refused
		case r.status != 0 && r.Response.Body != "", r.status == 0 && strings.HasSuffix(client.response(), "page"):
			got = whole
		}
		equal(t, fmt.Sprint(c.lines, c.fields), got, c.want)
	}
}

func TestAuthBearer(t *testing.T) {
	s := newSite(t, "path /api auth bearer /keys; path /gone auth bearer /missing; "+server)
	for _, c := range []struct{ field, want, user string }{
		{rightKey, "front /api", "shop false"},
		{rightKey + "0", "401 front", " true"},
		{"", "401 front", " false"},
		{password("shop:0123456789abcdef"), "401 front", " false"},
		{rightKey + "\r\nAuthorization: Bearer other", "401 front", " false"},
	} {
		got := s.expect(c.want, clerk, "GET /api", c.field)
		equal(t, c.field, fmt.Sprint(got.User, " ", got.WrongKey), c.user)
		if got.Response != nil {
			equal(t, "challenge", got.Response.Fields, "WWW-Authenticate: Bearer realm=\"/api\"\r\n")
		}
	}
	s.expect("503 front", clerk, "GET /gone", rightKey)
	equal(t, "takes credentials", s.services["front"].TakesCredentials(), true)
}

// browser is a User-Agent of the usual length.
const browser = "User-Agent: Mozilla/5.0 (Windows NT 10.0; Win64; x64) AppleWebKit/537.36 (KHTML, like Gecko) Chrome/140.0.0.0 Safari/537.36"

// conditionalLines each let the request of conditionalRequest pass.
var conditionalLines = []struct{ name, line string }{
	{"none", "path /other deny"},
	{"method", "path / deny unless method GET"},
	{"client", "path / deny unless client office"},
	{"200 texts", "path / deny if header User-Agent in /crawlers"},
	{"key", "auth bearer /keys"},
}

// conditionalRequest returns a function that has one request decided under a line.
func conditionalRequest(t testing.TB, line string) func() {
	c, head := newSite(t, line+"; "+server).connect(clerk), headOf("GET /", browser, "Accept: */*", rightKey)
	return func() {
		c.parse(head)
		if c.Service == nil {
			t.Fatalf("%s refuses the request", line)
		}
	}
}

func TestConditionsAllocateNothing(t *testing.T) {
	for _, c := range conditionalLines {
		equal(t, c.name, tier.AllocsPerRun(t, 10, conditionalRequest(t, c.line)), 0)
	}
}

func BenchmarkConditions(b *testing.B) {
	for _, c := range conditionalLines {
		b.Run(c.name, func(b *testing.B) {
			decide := conditionalRequest(b, c.line)
			for b.Loop() {
				decide()
			}
		})
	}
}
