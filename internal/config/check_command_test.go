package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestACommandIsJudgedByItsEffect(t *testing.T) {
	const (
		site   = "service a; listen 80; server a 10.0.0.1:80; "
		spare  = site + "service b; server a 10.0.0.1:80; "
		mutual = site + "ssl_certificate a.pem; ssl_key a.key; ssl_ca_file ca.pem; ssl_client_certificate require; "
		faulty = "client_acl office; acl office permit 10.0.0.0/8; " + site + "ssl_servers_ca_file ca.pem; health tcp; health_fall 9; "
	)
	for _, c := range []struct{ file, command, want string }{
		{site, "service a timeout 9", ""},
		{site, "service a ssl_servers_ca_file ca.pem", "error: service a: ssl_servers_ca_file has no effect without ssl_servers"},
		{site + "ssl_servers verify", "service a ssl_servers_ca_file ca.pem", ""},
		{site, "service a ssl_key a.key", "warning: service a: ssl_key has no effect"},
		{site + "ssl_certificate a.pem; ssl_key a.key", "service a no ssl_certificate", "warning: after this command, service a: ssl_key"},
		{mutual, "service a no ssl_certificate", "error: after this command, service a: ssl_ca_file has no effect without ssl_certificate"},
		{mutual, "no service a", ""},

		// A service is protected before it gets clients, and gets none while a protection is idle.
		{spare, "service b ssl_client_certificate require", "warning: service b: ssl_client_certificate has no effect"},
		{spare + "ssl_client_certificate require", "service b listen 81", "error: after this command, service b: ssl_client_certificate"},
		{spare + "client_conn_max 2", "service b listen 81", ""},

		// Faults that are there refuse nothing else.
		{faulty, "service a server a state maint", ""},
		{faulty, "service a no server a", ""},
		{faulty, "service a no health", "warning: after this command, service a: health_fall has no effect without health"},
		{site + "http; ssl_servers verify; route a.test b; service b; ssl_servers insecure; server a 10.0.0.1:80", "service a no server a", "warning: after"},

		// The classic pen accepts this command.
		{"listen 80; server 0 address 10.0.0.1 port 80", "ssl_ciphers HIGH", "warning: ssl_ciphers has no effect"},
		{"listen 80; server 0 address 10.0.0.1 port 80", "ssl_ca_file ca.pem", "error: ssl_ca_file has no effect"},
	} {
		p := planOf(t, c.file)
		s, _ := ParseControl(c.command)
		ops, err := Planner{View: p.View, Local: p.Local}.Ops(t.Context(), s)
		if err != nil {
			t.Fatalf("%s: %v", c.command, err)
		}
		got, found := "", s.Judge(p.View, state.Command{Ops: ops}, &p.Local)
		if len(found) > 0 {
			got = found[0].Severity + ": " + found[0].What
		}
		if !strings.HasPrefix(got, c.want) || (c.want == "" && got != "") || found.OK() == strings.HasPrefix(c.want, "error") {
			t.Errorf("%s, then %s:\ngot  %v\nwant %q", c.file, c.command, found, c.want)
		}
	}
}
