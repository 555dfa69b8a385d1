package checks

import (
	"strings"
	"testing"

	"pen/internal/config"
	"pen/state"
)

func TestACommandIsJudgedByItsEffect(t *testing.T) {
	const (
		site     = "service a; listen 80; server a 10.0.0.1:80; "
		spare    = site + "service b; server a 10.0.0.1:80; "
		mutual   = site + "ssl_certificate a.pem; ssl_key a.key; ssl_ca_file ca.pem; ssl_client_certificate require; "
		office   = "acl o permit 10.0.0.0/8; " + site + "client_acl o; "
		routed   = site + "http; route a.test b; service b; server a 10.0.0.2:80; "
		named    = routed + "service a; ssl_certificate a.pem; service b; "
		staff    = named + "ssl_ca_file ca.pem; ssl_client_certificate require; "
		bypassed = routed + "service closed; respond 403; service a; route b.test b; route */admin closed"
		faulty   = "client_acl office; acl office permit 10.0.0.0/8; " + site + "ssl_servers_ca_file ca.pem; health tcp; health_fall 9; "
	)
	for _, c := range []struct{ file, command, want string }{
		{site, "service a timeout 9", ""},
		{site, "service a ssl_servers_ca_file ca.pem", "error: service a: ssl_servers_ca_file has no effect without ssl_servers"},
		{site + "ssl_servers insecure", "service a ssl_servers_ca_file ca.pem", "warning: service a: ssl_servers_ca_file has no effect"},
		{site, "service a ssl_ca_file ca.pem", "error: service a: ssl_ca_file has no effect without ssl_certificate"},
		{site + "ssl_servers verify", "service a ssl_servers_ca_file ca.pem", ""},
		{site, "service a ssl_key a.key", "warning: service a: ssl_key has no effect"},
		{site + "ssl_certificate a.pem; ssl_key a.key", "service a no ssl_certificate", "warning: after this command, service a: ssl_key"},
		{mutual, "service a no ssl_certificate", "error: after this command, service a: ssl_ca_file has no effect without ssl_certificate"},
		{mutual, "no service a", ""},
		{named, "service a ssl_ca_file ca.pem", "warning: service a: ssl_ca_file alone admits every client"},
		{named, "service b ssl_client_certificate require", "error: service a: route a.test: ssl_client_certificate of service b needs the clients' CAs"},
		{named, "service b ssl_ca_file ca.pem", "warning: service b: ssl_ca_file has no effect without `ssl_client_certificate require`"},
		{named + "ssl_ca_file ca.pem", "service b ssl_client_certificate require", ""},
		{staff, "service b ssl_client_certificate off", "warning: after this command, service b: ssl_ca_file has no effect"},
		{staff, "service b no ssl_ca_file", "error: service a: route a.test: ssl_client_certificate of service b needs"},
		{staff, "service a route */b b", "error: service a: route */b: the handshake cannot know"},
		{staff, "service a no ssl_certificate", "error: service a: route a.test: service b requires a client certificate"},
		{"listen 80; server a 10.0.0.1:80; client_acl 1", "service b", "warning: access list 1 is empty"},

		// A service is protected before it gets clients, and gets none while a protection is idle.
		{spare, "service b ssl_client_certificate require", "warning: service b: ssl_client_certificate has no effect"},
		{spare + "ssl_client_certificate require", "service b listen 81", "error: after this command, service b: ssl_client_certificate"},
		{spare + "client_conn_max 2", "service b listen 81", ""},

		// A setting that cannot act is refused, unless the safe order has it first.
		{site, "service a health_interval 2", "error: service a: health_interval has no effect without health"},
		{site + "health tcp", "service a health_interval 2", ""},
		{site, "service a cookie c", "error: service a: cookie has no effect without http"},
		{site, "service a on_down reset", "error: service a: on_down reset acts like"},
		{site, "service a survive", "error: service a: survive has no effect"},
		{site + "prio", "service a leastconn", "error: service a: leastconn has no effect while prio is on"},
		{site + "leastconn", "service a prio", "warning: service a: leastconn has no effect while prio is on"},
		{site + "leastconn", "service a balance prio", ""},
		{site, "service a balance weight", "error: service a: weight is on and no server has a weight"},
		{site, "service a health_user lb", "warning: service a: health_user has no effect without health"},
		{site, "service a health_port 81", "warning: service a: health_port has no effect without health"},
		{site, "service a queue 5", "warning: service a: queue has no effect"},
		{spare, "service b cookie_attributes Secure", "warning: service b: cookie_attributes has no effect"},
		{site + "server b 10.0.0.2:80", "service a server b prio 2", "warning: service a: a server's prio has no effect"},
		{site + "server b 10.0.0.2:80", "service a server b weight 2", "warning: service a: the servers' weights have no effect"},
		{"service a; listen 80; http; route * b; service b; server a 10.0.0.2:80", "service a server a 10.0.0.1:80", "warning: service a: server has no effect"},

		// Servers come and go.
		{site + "server a weight 1; server b 10.0.0.2:80; balance weight", "service a no server a", ""},
		{site + "server a prio 1", "service a server b 10.0.0.2:80 prio 2", ""},
		{"service a; listen 80 81; server a 10.0.0.1", "service a server b 10.0.0.2", "warning: service a: without health"},

		// Times.
		{site, "service a timeout 5000", "error: timeout 5000 would be 1h23m20s: write 5000ms, or 5000s"},
		{site, "service a timeout 5000ms", ""},
		{site, "service a timeout 0", "error: service a: timeout 0"},
		{"listen 81; server a 10.0.0.1:80; " + site, "timeout 5000", "warning: timeout 5000 would be"},

		// Faults that are there refuse nothing else.
		{faulty, "service a server a state maint", ""},
		{faulty, "service a no server a", ""},
		{faulty, "service a no health", "warning: after this command, service a: health_fall has no effect without health"},
		{site + "http; ssl_servers verify; route a.test b; service b; ssl_servers insecure; server a 10.0.0.1:80", "service a no server a", "warning: after"},

		// A list opens only if a command says so.
		{office, "acl o deny 10.0.0.7", "error: access list o has a permit and ends with a deny"},
		{office, "acl o permit 192.0.2.1", ""},
		{office, "acl o deny all", ""},
		{office, "acl o permit all", ""},
		{office, "acl o remove 10.0.0.0/8", ""},
		{office + "acl o deny all", "acl o deny 10.0.0.7", "error: access list o has a deny that never matches"},
		{office + "acl o permit all", "acl o deny 192.0.2.7", ""},
		{office + "acl o permit all", "acl o deny 10.0.0.7", "error: access list o has a deny that never matches"},
		{office + "acl o deny 10.0.0.7; acl o permit all", "acl o deny 192.0.2.7", ""},
		{office + "acl o deny 10.0.0.7; acl o permit all", "acl o deny 10.0.0.8", "error: access list o has a deny that never matches"},
		{office + "acl o deny all", "acl o permit 192.0.2.7", ""},
		{office + "acl o deny all", "acl o remove all", ""},
		{office + "acl o permit all", "acl o deny all", ""},
		{"acl o deny 192.0.2.0/24; " + office, "acl o permit 192.0.2.7", "error: that permit would never match"},
		{"acl o deny 192.0.2.0/24; " + office, "acl o permit 192.0.0.0/16", ""},
		{"acl o deny 192.0.2.0/24; " + site, "acl o permit 192.0.2.7", ""},
		{office + "acl o deny 10.0.0.7", "acl o deny 192.0.2.8", ""},
		{office + "acl o deny 10.0.0.7", "acl o deny 10.0.0.8", "error: access list o has a deny that never matches"},
		{office + "acl o deny 10.0.0.7; http", "service a path /a client_acl o", "error: access list o has a permit and ends with a deny"},
		{office + "acl o deny 10.0.0.7", "service a server b 10.0.0.2:80", ""},
		{office + "acl o deny 10.0.0.7", "acl o deny all", ""},
		{office + "acl o deny 0.0.0.0/0", "service a listen [::]:80", "error: access list o"},
		{"acl o deny 10.0.0.7; " + office, "acl o remove 10.0.0.0/8", "error: after this command, access list o would admit every client"},
		{"acl o deny 10.0.0.7; " + site + "client_acl o", "acl o deny 10.0.0.8", ""},
		{"acl 1 permit 10.0.0.7; " + site + "client_acl 1", "no acl 1", "error: service a: access list 1 is empty"},
		{office, "service a client_acl 5", "error: service a: access list 5 is empty"},
		{"acl 1 permit 10.0.0.7; " + site, "no acl 1", ""},
		{"acl 1 permit 10.0.0.7; listen 80; server a 10.0.0.1:80; client_acl 1", "no acl 1", ""},
		{"acl o deny country SE; " + site, "service a client_acl o", "error: access list o: country entries match nobody"},
		{"geoip_db /a.mmdb; acl o deny country SE; " + office, "no geoip_db", "error: access list o: country entries match nobody"},

		// Routes.
		{routed, "service a client_conn_max 2", "error: service a: client_conn_max has no effect on routed clients"},
		{routed + "client_conn_max 2", "service a client_conn_max 2", ""},
		{routed + "no client_conn_max", "service a client_conn_max 2", ""},
		{site + "http; client_conn_max 2; service b; server a 10.0.0.2:80", "service a route a.test b", "error: service a: client_conn_max"},
		{routed + "service a; client_conn_max 2", "service b server b 10.0.0.3:80", ""},
		{bypassed, "service a route a.test/admin closed", ""},
		{bypassed, "service a no route a.test", ""},
		{bypassed, "service a route c.test b", "error: service a: route c.test lets requests bypass"},
		{site + "http; divert method PUT b; service b; server a 10.0.0.1:80", "service a route * b", "error: after this command, service a: divert has no effect"},
		{site + "http", "service a no http_errors", "error: no http_errors has no effect"},
		{site + "http; header request set X-Real-IP a", "service a no header request X-Real-IP", ""},

		// The classic pen accepts this command.
		{"listen 80; server 0 address 10.0.0.1 port 80", "ssl_ciphers HIGH", "warning: ssl_ciphers has no effect"},
		{"listen 80; server 0 address 10.0.0.1 port 80", "ssl_ca_file ca.pem", "error: ssl_ca_file has no effect"},
	} {
		p := running(t, c.file)
		p.Local.Mentioned = p.Mentioned
		s, _ := config.ParseControl(c.command)
		ops, err := config.Planner{View: p.View, Local: p.Local}.Ops(t.Context(), s)
		if err != nil {
			t.Fatalf("%s: %v", c.command, err)
		}
		got, found := "", Judge(s, p.View, state.Command{Ops: ops}, &p.Local)
		if len(found) > 0 {
			got = found[0].Severity + ": " + found[0].What
		}
		if !strings.HasPrefix(got, c.want) || (c.want == "" && got != "") || found.OK() == strings.HasPrefix(c.want, "error") {
			t.Errorf("%s, then %s:\ngot  %v\nwant %q", c.file, c.command, found, c.want)
		}
	}
}

func TestAnIdleCommandIsRefusedWithStoredConfigToo(t *testing.T) {
	p := running(t, "service a; listen 80; server a 10.0.0.1:80")
	p.Local.Mentioned = p.Mentioned
	p.Local.StoredConfig = true
	for command, wantOK := range map[string]bool{"service a ssl_ca_file ca.pem": false, "service a timeout 9": true} {
		s, _ := config.ParseControl(command)
		ops, err := config.Planner{View: p.View, Local: p.Local}.Ops(t.Context(), s)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		if found := Judge(s, p.View, state.Command{Ops: ops}, &p.Local); found.OK() != wantOK {
			t.Errorf("%s: got %v, want it accepted: %t", command, found, wantOK)
		}
	}
}

func TestATargetDeclinesItsEntrysLimitByCommandAndInConfig(t *testing.T) {
	p := running(t, "service a; listen 80; http; route a.test b; route d.test d; service d; respond 404; service b; server a 10.0.0.2:80; service c; listen 81; server a 10.0.0.3:80")
	machine := state.New()
	machine.Apply(state.Command{Ops: append([]state.Op{state.SetLevel{Level: state.BaseLevel}}, p.Ops...)})
	run := func(command string) bool {
		view := machine.View()
		s, _ := config.ParseControl(command)
		ops, err := config.Planner{View: view}.Ops(t.Context(), s)
		if err != nil {
			t.Fatalf("%s: %v", command, err)
		}
		c := state.Command{Ops: ops}
		return Judge(s, view, c, &p.Local).OK() && machine.Apply(c).Err == nil
	}
	if !run("service c no client_conn_max") || run("service a client_conn_max 2") {
		t.Fatal("the limit is accepted after another service has declined it")
	}
	if !run("service b no client_conn_max") || !run("service a client_conn_max 2") {
		t.Fatal("the limit is refused after its target has declined it")
	}
	var text strings.Builder
	if err := config.WriteBrief(&text, machine.View(), config.Local{}, CommentOutIdle); err != nil {
		t.Fatal(err)
	}
	if _, found := findingsOf(t, Checker{}, text.String()); !found.OK() || strings.Count(text.String(), "no client_conn_max") != 1 {
		t.Errorf("got %v for:\n%s", found, &text)
	}
}

func TestConfigPrintsThatATargetDeclinesConnMax(t *testing.T) {
	p := running(t, "service a; listen 80; http; conn_max 9; route a.test b; service b; conn_max auto; server a 10.0.0.2:80")
	for _, l := range []config.Local{{}, p.Local} {
		var text strings.Builder
		if err := config.WriteBrief(&text, p.View, l, CommentOutIdle); err != nil {
			t.Fatal(err)
		}
		if _, found := findingsOf(t, Checker{}, text.String()); !found.OK() {
			t.Errorf("got %v for:\n%s", found, &text)
		}
	}
}
