package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestDivertLinesAreReadAndWrittenInOrder(t *testing.T) {
	p := planned(t, `divert header X-Canary canary
divert method PUT POST writer # a comment
divert header User-Agent Mobile  Safari phones
divert header Gone soon
no divert header gone
divert header x-canary other
`)
	want := []string{"divert header x-canary other", "divert method PUT POST writer", "divert header User-Agent Mobile Safari phones"}
	equal(t, "lines", divertLines(p.View.Services[0]), want)
	if ops := state.Diff(p.View, planned(t, writtenPlan(t, p)).View); len(ops) > 0 {
		t.Errorf("written and read, it differs by %v", ops)
	}
}

func TestDiffShowsAnotherOrderOfDivertLines(t *testing.T) {
	first, second := planned(t, "divert header A a\ndivert header B b\n"), planned(t, "divert header B b\ndivert header A a\n")
	got, ops := Differences(first.View, second.View), state.Diff(first.View, second.View)
	if len(got) == 0 || len(ops) == 0 || got[0].Subject != Subjects(ops[0]) {
		t.Errorf("got the differences %v and the operations %v, want them to have one subject", got, ops)
	}
}

func TestDivertAtTheControlPort(t *testing.T) {
	s := newSession(t)
	for _, c := range []struct{ command, want string }{
		{"divert", ""},
		{"divert method PUT POST a", ""},
		{"divert header X-Canary b", ""},
		{"divert", "divert method PUT POST a\ndivert header X-Canary b\n"},
		{"no divert method POST PUT", ""},
		{"divert", "divert header X-Canary b\n"},
	} {
		equal(t, c.command, s.ask(c.command), c.want)
	}
	if got, want := s.ask("no divert header X-Canary b"), "without its service"; !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestDivertMistakes(t *testing.T) {
	for text, want := range map[string]string{
		"divert method writer":                "write method METHOD",
		"divert header X-Canary":              "header NAME [TEXT] SERVICE",
		"divert method PUT,POST writer":       "is not a method",
		"divert method !GET writer":           "list each one",
		"divert header X-Canary: 1 canary":    "no colon",
		"divert header X-Forwarded-For 1 a":   "pen sets it",
		"divert header x_forwarded_proto h a": "pen sets it",
		"divert path /a a":                    "method",
		"defaults\ndivert method PUT a":       "put divert into each service",
	} {
		if _, err := ParseReader("pen.conf", strings.NewReader(text+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestChecksOfDivert(t *testing.T) {
	const (
		front   = "listen 80, http, server a 10.0.0.1:80, "
		line    = "divert method PUT w, "
		writer  = "service w, server a 10.0.0.2:80, "
		other   = "service o, server a 10.0.0.3:80, "
		gateway = "service sso, server a 10.0.0.4:80, "
		asks    = "auth forward sso /check Remote-User, "
	)
	for _, c := range []struct {
		text, want string
		refused    bool
	}{
		{front + line + writer, "", false},
		{front + line + writer + "health tcp, path /admin deny, request_rate 5/1", "", false},
		{front + line, "unknown service w", true},
		{"listen 80, server a 10.0.0.1:80, " + line + writer, "needs listen and http", true},
		{"listen 80, http, route * o, " + other + "http, " + line + writer + "listen 81", "a service behind a route cannot divert", true},
		{front + line + writer + "protocol udp, listen 53", "between services of TCP", true},
		{"listen 80, http, dummy, " + line + writer, "between services of TCP", true},
		{front + line + "service w", "service w has no servers", false},
		{front + "divert method put POST w, divert method PUT w, " + writer, "can never match", true},
		{front + line + "divert method PUT o, " + other, "is set twice", true},
		{"listen 80, http, route */o o, " + line + writer + other, "has no effect without servers", true},
		{"listen 80, http, route */o o, emergency 10.0.0.9:80, " + line + writer + other, "", false},
		{front + "respond 404, " + line + writer, "answers every request itself", true},
		{front + "client_conn_max 9, " + line + writer, "client_conn_max has no effect on routed clients: it belongs in service w", true},
		{front + line + writer + "service e, listen 81, http, route * default", "no effect on the requests that service e sends here", false},

		// An earlier line takes all requests of a later one.
		{front + "divert header A w, divert header a b w, " + writer, "can never match", true},
		{front + "divert header A B w, divert header A abc w, " + writer, "can never match", true},
		{front + "divert header A b w, divert header A w, divert header B b w, " + line + writer, "", false},
		{front + "divert method PUT POST w, " + line + writer, "can never match", true},
		{front + line + "divert method PUT POST w, divert header A w, " + writer, "", false},

		// The target gets every path.
		{front + line + "route */api w strip, " + writer + "path /admin deny", "", false},
		{front + line + "route */api w strip /v1, " + writer, "although route */api keeps requests below /v1", true},
		{front + line + "route */api w strip /v1, " + writer + "path /admin deny", "although route */api keeps requests below /v1", false},
		{front + line + "route */api o strip /v1, " + writer + other, "", false},
		{front + line + writer + "listen 81, http, route */admin o, " + other, "skips route */admin of service w", false},
		{front + line + "route */admin o, " + writer + "listen 81, http, route */admin o, " + other, "", false},

		// Headers that auth forward reserves.
		{front + asks + "divert header remote_user ann w, " + writer + gateway, "auth forward reserves remote_user", true},
		{front + "divert header X-Original-URI w, " + writer + asks + gateway, "auth forward reserves X-Original-URI", true},
		{front + asks + "divert header X-Canary w, " + writer + gateway, "", false},
		{front + "divert header X-Forwarded-Host a w, " + writer, "X-Forwarded-Host is dropped", true},

		{front + "header request set Host app, divert header Host beta w, " + writer, "", false},

		// Cookies.
		{front + "cookie pin, " + line + writer + "cookie pin", "default and w both set the cookie pin", true},
		{front + line + "divert method POST o, " + writer + "cookie pin, " + other + "cookie pin", "w and o both set the cookie pin", true},
		{front + line + "divert method POST w, " + writer + "cookie pin", "", false},
		{front + "cookie pin, " + line + writer + "cookie pin, balance hash path", "cookie has no effect", true},
		{front + "cookie pin, balance hash path, " + line + writer + "cookie pin", "cookie has no effect", true},
		{front + "cookie pin, " + line + writer + "cookie other", "", false},
		{front + "cookie pin, follow w, " + line + "service w, server a 10.0.0.1:81, cookie pin, follow default", "", false},
		{front + line + "route */o o, " + writer + "cookie pin, " + other + "cookie pin", "service w also sets the cookie pin", false},
	} {
		wantReport(t, c.text, c.want, c.refused)
	}
}

// FuzzDivert checks that an accepted line survives being saved.
func FuzzDivert(f *testing.F) {
	f.Add("method PUT POST writer")
	f.Add("method PUT !") // only the plan refuses the name of this service
	f.Add(`header a b  "c#" \ d`)
	f.Fuzz(func(t *testing.T, words string) {
		statements, err := ParseReader("pen.conf", strings.NewReader("divert "+words+"\n"))
		if err != nil || len(statements) != 1 || len(statements[0].Args) == 0 {
			return
		}
		want, _ := statements[0].divert()
		if _, err := planner().Plan(t.Context(), statements); err != nil {
			return
		}
		again, err := ParseReader("pen.conf", strings.NewReader(want.String()+"\n"))
		if err != nil || len(again) != 1 {
			t.Fatalf("%q is read back as %v, %v", want, again, err)
		}
		if got, _ := again[0].divert(); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestServersOfOneNameAreSharedBeforeTheyAreResolved(t *testing.T) {
	service := func(host string, port uint16) *state.Service {
		return &state.Service{Servers: []state.Server{{}, {Host: host, Port: port}}}
	}
	web := service("web1", 81)
	got := []bool{shareServer(web, service("web1", 81)), shareServer(web, service("web1", 82)), shareServer(web, service("web2", 81))}
	equal(t, "the same server, another port, another name", got, []bool{true, false, false})
}
