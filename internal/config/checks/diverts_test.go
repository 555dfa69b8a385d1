package checks

import (
	"testing"

	"pen/internal/config/internal/fixture"
	"pen/state"
)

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

func TestServersOfOneNameAreSharedBeforeTheyAreResolved(t *testing.T) {
	service := func(host string, port uint16) *state.Service {
		return &state.Service{Servers: []state.Server{{}, {Host: host, Port: port}}}
	}
	web := service("web1", 81)
	got := []bool{shareServer(web, service("web1", 81)), shareServer(web, service("web1", 82)), shareServer(web, service("web2", 81))}
	fixture.Equal(t, "the same server, another port, another name", got, []bool{true, false, false})
}
