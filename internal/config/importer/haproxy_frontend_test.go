package importer

import "testing"

func TestHTTPRulesOfATCPFrontend(t *testing.T) {
	const backends = "; backend web; mode http; server a 10.0.0.1:80; backend raw; server a 10.0.0.1:22"
	for _, c := range []translation{
		{"HTTP backend", "default_backend web", []string{"respond 403\n", "!danger: http-request"}},
		{"TCP backend", "default_backend raw", []string{"!respond 403\n", "note: http-request deny"}},
		{"both", "use_backend web if HTTP; default_backend raw", []string{"danger: http-request deny"}},
	} {
		c.run(t, "haproxy.cfg", "frontend f; bind :80; http-request deny if { path /a }; ", backends)
	}
}
