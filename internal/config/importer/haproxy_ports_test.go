package importer

import "testing"

func TestPortsShareAServiceOnlyWhereOneEachLosesSomething(t *testing.T) {
	const (
		wide  = "bind :21; bind :21000-21999; "
		few   = "bind :21,:21000-21002; "
		a     = "server a 10.0.0.1"
		stick = "stick-table type ip size 1k; stick on src; "
	)
	lost := []string{"listen 21\n", "danger: bind :21000-21999", "`listen FIRST-LAST`"}
	for _, c := range []translation{
		{"wide range", wide + a + " check port 21", []string{"listen 21 21000-21999\n", "server a address 10.0.0.1\n", "health_port 21\n", "!warning"}},
		{"server with a port", wide + "mode http; " + a + ":80", []string{"listen 21 21000-21999\n", "server a 10.0.0.1:80\n", "!warning"}},
		{"many small ranges", "bind :1001-1200,:2001-2200; " + a, []string{"listen 1001 1002-1200 2001-2200\n", "!warning"}},
		{"both families", "bind :1001-1400,:::1001-1400; " + a, []string{"listen :::1001 1002-1400\n", "!warning"}},
		{"both families fit", "bind :1001-1200,:::1001-1200; " + a, []string{"listen :::1001\n", "listen :::1200\n"}},
		{"two hosts", "bind 10.0.0.8:21,10.0.0.9:1001-1400,/run/a; " + a + ":21", []string{"listen 10.0.0.8:21\n", "listen 10.0.0.9:1001 1002-1400\n", "listen /run/a\n"}},
		{"other options", "bind :21 accept-proxy; bind :1001-1400; " + a, []string{"listen 21\n", "listen 1001 1002-1400\n"}},
		{"few ports", few + stick + a, []string{"listen 21\n", "listen 21002\n", "10.0.0.1:21002\n"}},
		{"few ports without a table", few + "balance leastconn; " + a, []string{"listen 21\n"}},
		{"two ports follow each other", "bind :21-22; balance leastconn; " + stick + a, []string{"listen 21\n", "follow "}},
		{"one table", few + "balance leastconn; " + stick + a, []string{"listen 21 21000-21002\n", "!danger"}},
		{"one table with redispatch", few + "balance leastconn; option redispatch; " + stick + a, []string{"listen 21\n", "listen 21002\n"}},
		{"redispatch", wide + "option redispatch; " + a, []string{"danger: redispatch at several ports"}},
		{"redispatch with a check", wide + "option redispatch; " + a + " check port 21", []string{"warning: redispatch at several ports", "!danger"}},
		{"redispatch to one port", wide + "option redispatch; " + a + ":21", []string{"!at several ports"}},
		{"offset", wide + a + ":+1", lost},
		{"backup", wide + a + "; server b 10.0.0.2 backup", lost},
		{"HTTP at the same port", wide + "mode http; " + a, lost},
		{"rule about a port", wide + "tcp-request connection reject if { dst_port 21005 }; " + a, lost},
		{"limit for each port", "bind :21; bind :21000-21999 maxconn 5; " + a, lost},
		{"too many", "bind :21; bind :21000-29999; " + a, []string{"listen 21\n", "danger: bind :21000-29999"}},
		{"a further port is taken", wide + a + "; listen own; bind 10.0.0.9:21005; " + a, []string{"UNRESOLVED (access) haproxy.cfg:8: bind 10.0.0.9:21005"}},
		{"itself", wide + a + "; listen own; bind :80; server b 127.0.0.1:21005", []string{"does not connect to itself"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; listen l; ", "")
	}
}

func TestAClosedFirstPortTakesNoImportedServerOut(t *testing.T) {
	const wide = "bind :30000-30999; server a 10.0.0.1"
	for _, c := range []translation{
		{"no check", wide + "; server b 10.0.0.2:80 backup", []string{"listen 30000 ", "blacklist 0\n", "!warning"}},
		{"check", wide + " check port 10256", []string{"listen 30000 ", "!blacklist"}},
		{"server with a port", wide + ":80", []string{"listen 30000 ", "!blacklist"}},
		{"one port", "bind :30000; server a 10.0.0.1", []string{"!blacklist"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; listen l; ", "")
	}
}

func TestOneSendAndExpect(t *testing.T) {
	const (
		ask  = `tcp-check send stats\r\n; tcp-check expect string STAT\ pid`
		line = `health tcp stats\x0d\x0a STAT\x20pid` + "\n"
	)
	lost := []string{"danger: tcp-check", "`health tcp SEND EXPECT`"}
	for _, c := range []translation{
		{"texts", "; tcp-check connect port 81; tcp-check comment x; " + ask, []string{line, "health_port 81\n", "!warning"}},
		{"greeting", "; tcp-check expect string SSH-", []string{`health tcp "" SSH-` + "\n", "!warning"}},
		{"bytes", "; tcp-check send-binary 2222; tcp-check expect binary 00ff", []string{`health tcp \x22\x22 \x00\xff` + "\n", "!warning"}},
		{"Redis replica", `; tcp-check send info\ replication\r\n; tcp-check expect string role:slave`, []string{"x0a role:slave\n", "!warning"}},
		{"Redis", `; tcp-check send PING\r\n; tcp-check expect string +PONG`, []string{`health tcp PING\r\n +PONG`}},
		{"time for the reply", "; timeout check 7s; " + ask, []string{"health_timeout 7\n"}},
		{"port of MySQL", " port 3306; " + ask, []string{line}},
		{"unchecked server", "; server b 10.0.0.2:80; " + ask, []string{"danger: server without a check"}},
		{"agent beside TLS", " ssl verify none port 81; " + ask, []string{line}},
		{"TLS", " check-ssl; " + ask, lost},
		{"PROXY header", " send-proxy; tcp-check connect; " + ask, lost},
		{"PROXY header of the rule", "; tcp-check connect port 81 send-proxy; tcp-check expect string +OK", lost},
		{"PROXY header of the check", " port 81 check-send-proxy; " + ask, lost},
		{"negated", "; tcp-check expect ! string down", lost},
		{"expression", "; tcp-check expect rstring ^a", lost},
		{"two exchanges", "; " + ask + "; " + ask, lost},
		{"no expect", "; tcp-check send a", lost},
		{"password", `; tcp-check send AUTH\ sesame\r\n; tcp-check expect string +OK`, []string{"danger: tcp-check", "!sesame"}},
	} {
		c.run(t, "haproxy.cfg", "listen l; bind :80; option tcp-check; server a 10.0.0.1:80 check", "")
	}
}
