package importer

import "testing"

func TestStatisticsPageBecomesWeb(t *testing.T) {
	const page = "listen stats; stats enable; stats uri /; bind "
	for _, c := range []translation{
		{"on loopback", page + "127.0.0.1:8404", []string{"web 8404\n", "!warning"}},
		{"for everybody", page + ":8404", []string{"web 8404\n", "warning: bind *:8404"}},
		{"with a password", page + "127.0.0.1:8404; stats auth anna:sesame", []string{"warning: stats auth", "!sesame"}},
		{"with a monitor", page + "127.0.0.1:8404; monitor-uri /up", []string{"warning: monitor-uri"}},
		{"two", page + "127.0.0.1:8404; " + page + "127.0.0.1:8405", []string{"!web 8405", "pen has one status page"}},
		{"at the port of a service", "stats uri /stats", []string{"!\nweb ", "!danger", "warning: stats"}},
		{"metrics at the port of a service", "http-request use-service prometheus-exporter if { path /m }", []string{"!danger", "warning: prometheus-exporter"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen w; bind :80; server a 10.0.0.1:80; ", "")
	}
}
