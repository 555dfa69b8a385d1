package policy_test

import (
	"testing"

	"pen/proxy/internal/http1"
)

func TestABrowserIsSentFromAStrippedPrefixToItsDirectory(t *testing.T) {
	const browser = "Accept: text/html,*/*;q=0.8"
	s := newSite(t, server+`; route */app app strip; route */any app nocase strip; route */whole app; route */v2 app strip /api/v2
		route *=/probe app strip; route */split app strip; route *=/split/ closed; route */old moved strip
		route */closed closed strip; route */staff staff strip; route */listed listed strip
		service app; `+server+`
		service moved; redirect to https://new.test$path
		service closed; redirect https; path / deny; `+server+`
		service staff; auth basic /users; `+server+`
		service listed; client_acl office; `+server)
	for line, want := range map[string]string{
		"GET /app":                    "/app/",
		"HEAD /app?x=/1":              "/app/?x=/1",
		"GET /ANY":                    "/ANY/",
		"GET //app":                   "/app/",
		"GET http://www.test/app?x=1": "/app/?x=1",
		"GET /old":                    "https://new.test/",
	} {
		got := s.connect(clerk).send(line, browser)
		if got.status != 302 || got.Response.Location != want {
			t.Errorf("%s: got %v, %+v; want a redirect to %s", line, got, got.Response, want)
		}
	}
	for line, want := range map[string]string{
		"GET /app/":  "app /",
		"GET /app/x": "app /x",
		"POST /app":  "app /",
		"GET /whole": "app /whole",
		"GET /v2":    "app /api/v2",
		"GET /probe": "app /",
		"GET /split": "app /",
		"GET /staff": "401 staff",
	} {
		s.expect(want, clerk, line, browser)
	}
	s.expect("app /", clerk, "GET /app", "Accept: */*")
	s.expect("app /", clerk, "GET /app")
	s.expect("302 staff", clerk, "GET /staff", browser, password("ann:secret"))
	s.expect("302 listed", clerk, "GET /listed", browser)
	s.expect("403 listed", stranger, "GET /listed", browser)

	secure := s.connect(clerk)
	secure.Init(http1.Rewriter{Client: secure.Client(), Router: secure, Secure: true})
	equal(t, "a closed site behind redirect https", secure.send("GET /closed", browser).String(), "403 closed")
}
