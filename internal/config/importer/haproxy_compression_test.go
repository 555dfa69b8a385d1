package importer

import "testing"

func TestCompressionIsImported(t *testing.T) {
	const line, none = "\ncompress\n", "!\ncompress\n"
	for _, c := range []translation{
		{"gzip", "compression algo gzip; compression type text/css text/html", []string{line, "!warning"}},
		{"with its filter", "filter compression; compression algo-res deflate gzip; compression minsize-res 500", []string{line, "!warning"}},
		{"lines add up", "compression algo gzip; compression algo deflate; compression type text/; compression type font/ttf", []string{line, "!warning"}},
		{"without HTML", "compression algo gzip; compression type text/css", []string{line, "warning: compression type"}},
		{"without gzip", "compression algo deflate", []string{line, "warning: compression algo"}},
		{"offload", "compression algo gzip; compression offload", []string{line, "header request remove Accept-Encoding\n", "!warning"}},
		{"offload in defaults", "defaults; mode http; compression algo gzip; compression offload; listen b; bind :81; server s 10.0.0.2:80", []string{line, "!Accept-Encoding", "!warning"}},
		{"in a frontend", "frontend f; bind :81; compression algo gzip; default_backend b; backend b; server s 10.0.0.2:80", []string{line, "!warning"}},
		{"in one backend", "use_backend b if { hdr(host) a.org }; backend b; compression algo gzip; server s 10.0.0.2:80", []string{"service b\ncompress\n", "!warning"}},
		{"identity", "compression algo identity", []string{none, "!warning"}},
		{"only types", "compression type text/html; compression offload", []string{none, "!Accept-Encoding", "!warning"}},
		{"TCP", "mode tcp; compression algo gzip", []string{none}},
		{"requests", "compression algo gzip; compression direction request", []string{none, "warning: compression direction"}},
		{"both directions", "compression algo gzip; compression direction both", []string{line, "warning: compression direction"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}
