package importer

import "testing"

func TestServicesOfOneStickTableAgree(t *testing.T) {
	const (
		servers = "server a 10.0.0.1:80; server b 10.0.0.2:80; "
		sticky  = "stick-table type ip size 1k expire 1h; stick on src; "
	)
	for _, c := range []translation{
		{"one port", sticky, []string{"!follow"}},
		{"no table", "bind :81", []string{"!follow"}},
		{"two ports", sticky + "bind :81", []string{"listen 80\nfollow w-81\n", "listen 81\nfollow w-80\n", "!warning"}},
		{"three ports", sticky + "bind :81; bind :82", []string{"hash machine\n", "!warning"}},
		{"three ports by load", sticky + "bind :81; bind :82; balance leastconn", []string{"danger: stick"}},
		{"two frontends", sticky + "frontend f; bind :81; default_backend w", []string{"follow f\n", "follow w\n"}},
		{"table of another", sticky + "listen v; bind :81; stick on src table w; " + servers, []string{"defaults\nclients_max 1024\ntracking 3600\n", "follow v\n", "follow w\n"}},
		{"backend for the table", "stick on src table t; backend t; stick-table type ip size 1k expire 1h", []string{"tracking 3600\n", "!warning"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; listen w; bind :80; "+servers, "")
	}
}
