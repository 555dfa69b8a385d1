package importer

import "testing"

func TestRulesThatHaproxyDoesNotWaitFor(t *testing.T) {
	const (
		delay   = "tcp-request inspect-delay 5s; "
		hello   = "tcp-request content accept if { req.ssl_hello_type 1 }; "
		friends = "tcp-request content accept if { src 10.0.0.0/8 }; "
		route   = "use_backend b if { req.ssl_sni a.org }; "
	)
	for _, c := range []translation{
		{"waits", delay + hello + route, []string{"route a.org b\n", "!warning"}},
		{"accepts before", delay + friends + hello + route, []string{"4: danger: tcp-request content accept: haproxy does not wait"}},
		{"accepts afterwards", delay + hello + friends + route, []string{"!warning"}},
		{"no delay", hello + route, []string{"4: danger: use_backend: haproxy does not wait"}},
		{"no rule that waits", delay + route, []string{"4: danger: use_backend: haproxy does not wait"}},
		{"nothing to wait for", delay + friends + "default_backend b; ", []string{"!warning"}},
		{
			"with HTTP rules", delay + friends + "tcp-request content accept if HTTP; http-request deny if { path /x }; use_backend c if { hdr(host) a.org }; " +
				"backend c; mode http; server s 10.0.0.3:80; ",
			[]string{"4: danger: tcp-request content accept: haproxy does not wait"},
		},
	} {
		c.run(t, "haproxy.cfg", "frontend f; bind :443; ", "backend b; server s 10.0.0.2:443")
	}
}
