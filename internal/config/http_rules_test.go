package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestRulesAreReadAndWritten(t *testing.T) {
	first := planned(t, `defaults
header response set Server pen
header response add Via pen
service a
listen 80
http
cookie route
cookie_attributes path=/app; SameSite=None; HttpOnly
response_timeout 2.5
header request set X-Real-IP $client
header response add Link </a>;  title="a#b" # a comment
header response remove server
no header response via
route */app b strip
service b
redirect https
redirect to https://b.test$path 308
service c
redirect to /b
redirect https
respond 410  {"a":  "b#$c"}\n # a comment
`)
	a := first.View.Service("a")
	equal(t, "rules", headerLines(a), []string{
		"header request set X-Real-IP $client", `header response add Link </a>;  title="a#b"`, "header response remove server",
	})
	equal(t, "routes", routeLines(a), []string{"route */app b strip"})
	equal(t, "settings", []state.HTTP{a.HTTP, first.View.Service("b").HTTP, first.View.Service("c").HTTP}, []state.HTTP{
		{Heads: true, Cookie: "route", CookieAttributes: state.CookieAttributes{SameSite: "None", Path: "/app"}, ResponseTimeout: 2500},
		{RedirectTo: state.Redirect{URL: "https://b.test", WithPath: true, Status: 308}},
		{RedirectPort: 443, Respond: 410, RespondBody: `{"a":  "b#$c"}\n`},
	})
	if ops := state.Diff(first.View, planned(t, writtenPlan(t, first)).View); len(ops) > 0 {
		t.Errorf("written and read, it differs by %v", ops)
	}
}

func TestDifferencesOfRulesForOneHeader(t *testing.T) {
	const same = "listen 80\nhttp\nheader request add A 1\nheader response add A 3\n"
	got := Differences(planned(t, same+"header request add A 2\n").View, planned(t, same+"header request add A 3\nheader request add A 4\n").View)
	subject := Subjects(state.SetHeader{Rule: state.HeaderRule{Name: "a"}})
	equal(t, "differences", got, []Difference{{"header request add A 2", false, subject}, {"header request add A 3", true, subject}, {"header request add A 4", true, subject}})
}

func TestMistakesInRules(t *testing.T) {
	for line, want := range map[string]string{
		"header request set Content-Length 1": "Content-Length controls the framing",
		"header request set X-A":              "X-A needs a value",
		"header request del X-A":              "expected set, add, remove, replace or append",
		"header request set X-A $remote_addr": `unknown variable in "$remote_addr"`,
		"header request set X-A b #c":         "starts a comment",
		"header request":                      "without a value",
		"cookie a=b":                          "not a valid cookie name",
		"cookie_attributes SameSite=No":       "SameSite is Lax, Strict, None or unset",
		"respond 204 a":                       "has no body",
		"respond 200 a #b":                    "starts a comment",
		`respond 200 a\b`:                     "after a backslash",
		"maintenance off":                     `did you mean "no maintenance"`,
		"respond 101":                         "not a status from 200 to 599",
		"redirect to":                         "write to URL",
		"redirect to example.com":             "neither a URL",
		"redirect to https://a.test 303":      "not 301, 302, 307 or 308",
		"redirect to https://$host/":          "the only variable is $path",
		"redirect to /$path":                  "leave out the one before it",
		"redirect https 0":                    "a number from 1 to 65535",
		"redirect http":                       "expected https, or to URL",
		"route a.test shop strip":             "no path to strip",
		"response_timeout 0":                  "response_timeout",
	} {
		if _, reply := ParseControl(line); reply == nil || !strings.Contains(reply.Text, want) {
			t.Errorf("%s: got %+v, want an error with %q", line, reply, want)
		}
	}
}

func TestACommandCannotLetAForwardingHeaderThrough(t *testing.T) {
	const site = "listen 80; http; server a 10.0.0.1:80; "
	s, _ := ParseControl("no header request X-Forwarded-Host")
	for file, want := range map[string]string{
		site + "timeout 9":             "is dropped without one",
		site + "http_forwarded append": "no rule for header",
	} {
		if _, err := (Planner{View: planOf(t, file).View}).Ops(t.Context(), s); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", file, err, want)
		}
	}
}
