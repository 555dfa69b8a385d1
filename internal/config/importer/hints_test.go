package importer

import "testing"

func TestNotesPointToWordsThatAreNotTranslated(t *testing.T) {
	const sni = "mode tcp; use_backend b if { req.ssl_sni a.org }; backend b; server b 10.0.0.2:443"
	const hello = "{ req.ssl_hello_type 1 }"
	const waits = "mode tcp; tcp-request inspect-delay 2s; tcp-request content accept if " + hello + "; "
	for _, c := range []translation{
		{"new prefix", `http-request replace-path /v2/(.*) /api/\1`, []string{"UNRESOLVED (access)", "strip PREFIX`"}},
		{"no TLS", sni, []string{"`route @nontls SERVICE`"}},
		{"TLS or not", "mode tcp; use_backend b if " + hello + "; backend b; server b 10.0.0.2:443", []string{"danger: use_backend", "note: use_backend: `route @nontls SERVICE`"}},
		{"TLS or not, beside names", waits + "use_backend c unless " + hello + "; " + sni + "; backend c; server c 10.0.0.3:22", []string{"danger: use_backend: a client that does not begin with TLS"}},
		{"no TLS, or a name", waits + "use_backend c if !" + hello + " || { req.ssl_sni c.org }; " + sni + "; backend c; server c 10.0.0.3:22", []string{"danger: use_backend: a client that does not begin with TLS"}},
		{"no TLS by default", waits + "use_backend b if " + hello + " !{ req.ssl_sni c.org }; default_backend c; backend b; server b 10.0.0.2:443; backend c; server c 10.0.0.3:22", []string{"danger: default_backend: a client that does not begin with TLS"}},
		{"the same backend", waits + "use_backend c if { req.ssl_sni c.org }; use_backend b if " + hello + "; default_backend b; backend b; server b 10.0.0.2:443; backend c; server c 10.0.0.3:443", []string{"!danger"}},
		{"TLS and a name", waits + "use_backend b if " + hello + " { req.ssl_sni a.org }; backend b; server b 10.0.0.2:443", []string{"!danger: use_backend"}},
		{"TLS or not, with HTTP", "mode http; use_backend b if " + hello + "; backend b; server b 10.0.0.2:80", []string{"!@nontls"}},
		{"only waits for TLS", "mode tcp; tcp-request content accept if " + hello, []string{"!@nontls"}},
		{"another condition", "mode tcp; use_backend b if { req.len 0 }; backend b; server b 10.0.0.2:443", []string{"!@nontls"}},
		{"id", "unique-id-format %ci", []string{"$request_id"}},
		{"large length", "http-request deny deny_status 413 if { req.hdr_val(Content-Length) gt 1000 }", []string{"UNRESOLVED (access)", "`body_max SIZE`"}},
		{"large body", "http-request deny if { req.body_size -m int ge 1000 }", []string{"UNRESOLVED (access)", "`body_max SIZE`"}},
		{"empty body", "http-request deny if { req.body_size eq 0 }", []string{"UNRESOLVED (access)", "!body_max"}},
		{"log", "capture request header User-Agent len 99", []string{"http_log_fields", "!warning"}},
	} {
		c.run(t, "haproxy.cfg", "listen l; mode http; bind :80; server a 10.0.0.1:80; ", "")
	}
}
