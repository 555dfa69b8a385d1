package importer

import (
	"cmp"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestTheMostSpecificRouteIsTheFirstRule(t *testing.T) {
	patterns := intersections(
		[]pattern{{name: "*"}, {name: "*.org"}, {name: "*.a.org"}, {name: "www.a.org"}, {name: "bb.org"}},
		[]pattern{{"*", ""}, {"*", "/a"}, {"*", "/a/b"}, {"*", "/ab"}})
	rapid.Check(t, func(t *rapid.T) {
		var rules []backendRule
		for _, p := range append(rapid.SliceOfN(rapid.SampledFrom(patterns), 0, 6).Draw(t, "rules"), everything) {
			rules = append(rules, backendRule{pattern: p, to: &proxy{}})
		}
		routes, _ := withoutOrder(rules)
		slices.SortFunc(routes, func(a, b backendRule) int { return cmp.Or(len(b.name)-len(a.name), len(b.path)-len(a.path)) })
		for _, request := range patterns {
			matches := func(r backendRule) bool { return r.covers(request) }
			if got, want := routes[slices.IndexFunc(routes, matches)], rules[slices.IndexFunc(rules, matches)]; got.to != want.to {
				t.Fatalf("%v takes the route %v, which leads elsewhere than the rule %v", request, got.pattern, want.pattern)
			}
		}
	})
}

func TestRoutesRedirectsAndTLS(t *testing.T) {
	const own = "listen l; bind :81; server s 10.0.0.3:443 ssl "
	lost := []string{"!\nroute", "danger: use_backend"}
	for _, c := range []translation{
		{"name", "use_backend b if { hdr(Host) -i A.org c.org }", []string{"route a.org b\nroute c.org b\nroute * a\n", "http_forwarded keep", "!warning"}},
		{"name and path", "acl n hdr_end(host) .a.org; use_backend b if n { path_beg /x/ } || { path -m beg /y/ }", []string{"route *.a.org/x b\nroute */y b\n", "!warning"}},
		{"part of a word", "use_backend b if { path_beg /x }", []string{"route */x b", "danger: use_backend"}},
		{"unopened TLS", "mode tcp; use_backend b if { req.ssl_sni -i a.org }", []string{"route a.org b", "!\nhttp\n"}},
		{"negated", "use_backend b if !{ path_beg /x }", lost},
		{"unless", "use_backend b unless { path_beg /x }", lost},
		{"from a file", "use_backend b if { hdr(host) -f names }", lost},
		{"with an address", "use_backend b if { path_beg /x } { src 10.0.0.0/8 }", lost},
		{"list of the backend", "use_backend c if { path_beg /x/ }; backend c; http-request deny unless { src 10.0.0.0/8 }; server s 10.0.0.3:80", []string{"service c\nclient_acl c\n"}},
		{"route to itself", "use_backend c if { path_beg /x/ }; backend c; server s 127.0.0.1:80", []string{"!route */x", "danger: use_backend"}},
		{"redirect", "bind :443 ssl crt a.pem; redirect scheme https code 301 if !{ ssl_fc }", []string{"listen 80\nhttp\nredirect https\n\n", "listen 443", "!warning: redirect"}},
		{"redirect alone", "frontend g; bind :81; http-request redirect scheme https", []string{"listen 81\nhttp\nredirect https\n"}},
		{"redirect of some", "redirect scheme https if !{ ssl_fc } !{ path_beg /.well-known }", []string{"warning: redirect", "acme_dir"}},
		{"redirect elsewhere", "redirect location https://a.org/", []string{"redirect to https://a.org/ 302\n", "warning: backend a"}},
		{"HTTP/2", "bind :443 ssl crt a.pem alpn h2,http/1.1", []string{"ssl_alpn h2,http/1.1\nhttp\n"}},
		{"any certificate", own + "verify none", []string{"ssl_servers insecure"}},
		{"verified", own + "ca-file ca.pem sni str(a.org)", []string{"ssl_servers_name a.org\nssl_servers verify\nssl_servers_ca_file ca.pem", "!warning: s"}},
		{"TLS to some", own + "verify none; server t 10.0.0.4:80", []string{"danger: ssl"}},
		{"error page", "errorfile 503 /srv/503.http", []string{"`error_page 503 FILE`"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; backend a; server s 10.0.0.1:80; backend b; server s 10.0.0.2:80; frontend f; bind :80; default_backend a; ", "")
	}
}
