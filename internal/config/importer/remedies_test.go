package importer

import "testing"

func TestReportsNameARemedyThatWorks(t *testing.T) {
	const restrict = "http-request deny if { path_beg /admin/ } !{ src 10.0.0.0/8 }; "
	for _, c := range []translation{
		{"a copy with a cookie", restrict + "cookie S insert", []string{"danger: cookie", "by `path PATH client_acl LIST`"}},
		{"a copy without one", restrict, []string{"!`path "}},
		{"any case", "http-request deny if { path_beg -i /admin }", []string{"`path PATH deny`"}},
		{"one case", "http-request deny if { path_beg /admin }", []string{"!`path "}},
		{"a check that drains", "option httpchk; http-check disable-on-404", []string{"state drain`", "!gets clients now"}},
		{"another lost rule", "option httpchk; http-check set-var(check.a) int(1)", []string{"gets clients now"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen w; bind :80; server a 10.0.0.1:80 cookie a check; ", "")
	}
}
