package importer

import "testing"

func TestHTTPDirectivesAreKeptOrReported(t *testing.T) {
	const tls = "bind :443 ssl crt a.pem; "
	for _, c := range []translation{
		{
			"headers", `http-request set-header X-Real-IP %[src]; http-request del-header Proxy; http-response add-header Link '<a>;rel=b c$ 5%%'`,
			[]string{"header request set X-Real-IP $client\nheader request remove Proxy\nheader response add Link <a>;rel=b c$$ 5%\n", "\nhttp\n", "!warning"},
		},
		{"old headers", `reqadd X-A:\ 5%; rspadd X-B:\ c`, []string{"header request add X-A 5%\n", "header response add X-B c\n", "!warning"}},
		{
			"header with TLS alone", tls + "http-response set-header X-A b if { ssl_fc }; http-response set-header X-A c unless { ssl_fc }",
			[]string{"listen 80\nheader response set X-A c\nserver", "a.pem\nheader response set X-A b\nserver", "!warning"},
		},
		{"added twice", "http-request add-header A b; http-request add-header A b", []string{"7: warning: http-request add-header A: another rule adds"}},
		{"added anew", "http-request add-header A b; http-request del-header A; http-request add-header A b", []string{"remove A\nheader request add A b\n", "!warning"}},
		{
			"added on both sides of a route", "http-response add-header A front; use_backend b if { path /b }; backend b; server s 10.0.0.2:80; http-response add-header A back",
			[]string{"6: warning: http-response add-header A: a backend or a response has"},
		},
		{"header with a condition", "http-request set-header X-A b if { path /c }", []string{"header request remove X-A\n", "warning: http-request set-header X-A: `header` has no conditions"}},
		{"header by a pattern", "http-request del-header X- -m beg", []string{"!header request", "danger: http-request del-header"}},
		{"unknown sample", "http-request set-header X-A %[uuid()]", []string{"header request remove X-A\n", "warning: http-request set-header X-A: a value"}},
		{"text joined to a sample", "http-request set-header X-A %[src]_cert", []string{"header request remove X-A\n", "warning: http-request set-header X-A: a value"}},
		{"two spaces", `http-request set-header X-A "b  c"`, []string{"X-A b c\n", "warning: http-request set-header X-A: each run"}},
		{"TLS as a value", tls + "http-request set-header X-A %[ssl_fc]", []string{"listen 80\nheader request set X-A 0\n", "a.pem\nheader request set X-A 1\n", "!warning"}},
		{"certificate", tls + "http-request set-header X-A %[ssl_c_der,base64] if { ssl_c_used } { ssl_c_verify 0 }", []string{"header request set X-A $client_cert\n", "!warning"}},
		{"header of a setting", "unique-id-header X-A; option originalto", []string{"header request remove X-A\nheader request remove X-Original-To\n"}},
		{"headers of an answer", "use_backend b if { path /b }; backend b; http-after-response set-header A b; http-request return hdr C d", []string{"respond 200\nheader response add C d\nheader response set A b\n", "!warning"}},
		{"slash", "redirect prefix / code 301 drop-query append-slash if { path /a }", []string{"route *=/a redirect to /a/ 301\n", "redirect to /a/ 301\n", "!warning"}},
		{"cookie without a mode", "cookie V", []string{"danger: cookie"}},
		{"framing", "http-request set-header Connection close", []string{"!header request", "warning: http-request set-header Connection"}},
		{"host at another port", "bind :81; http-request set-header X-A %[req.hdr(host)]", []string{"X-A $host\n", "warning: http-request set-header X-A: $host"}},
		{
			"response passes the backend first", "http-response set-header A back; frontend f; bind :81; default_backend web; http-response set-header A front",
			[]string{"header response set A back\nheader response set A front\n"},
		},

		{"cookie", "cookie SRV insert indirect nocache; server b 10.0.0.2:80 cookie b", []string{"cookie SRV\n", "\nhttp\n", "!sticky off", "!warning"}},
		{"cookie of the application", "cookie JSESSIONID prefix", []string{"cookie JSESSIONID-server\n", "warning: cookie"}},
		{"cookie for a domain", "cookie SRV insert domain .a.org", []string{"cookie SRV\ncookie_attributes Domain=a.org SameSite=unset\n", "!warning"}},
		{"cookie attributes", "cookie SRV insert httponly secure attr SameSite=None maxlife 8h", []string{"cookie_attributes Max-Age=28800 SameSite=None Secure\n", "!warning"}},
		{"unknown cookie attribute", "cookie SRV insert attr Partitioned maxlife 60", []string{"cookie_attributes Max-Age=60 SameSite=unset\n", "warning: cookie attr"}},
		{"cookie on two ports", "cookie SRV insert; bind :81", []string{"route * web\n\nservice web-81", "route * web\n\nservice web\n", "!warning"}},
		{"cookie and address", "cookie SRV insert; balance source", []string{"cookie SRV\n", "!hash", "danger: cookie"}},

		{"deny a path", "http-request deny if { path_beg /admin/ }", []string{"route */admin/* respond 403\nroute * web", "!service web-403", "!warning"}},
		{"deny a prefix", "http-request deny deny_status 404 if { path_beg /admin }", []string{"route */admin* respond 404\n", "respond 404\n", "!warning"}},
		{"deny with an exception", "http-request allow if { src 10.0.0.0/8 }; http-request deny if { path_beg /admin/ }", []string{"route */admin/* web-restricted\n", "permit 10.0.0.0/8", "!warning"}},
		{
			"return", "http-request return status 200 content-type text/plain string ok if { path /up }",
			[]string{"route *=/up respond 200 ok\n", "!warning"},
		},
		{
			"return with a type", "http-request return status 200 content-type text/html string ok if { path /up }",
			[]string{"route *=/up web-200\n", "respond 200 ok\nheader response set Content-Type text/html\n", "!warning"},
		},
		{"answer before an access list", "http-request return if { path_beg /up/ }; http-request deny unless { src 10.0.0.0/8 }", []string{"route */up/* respond 200\n", "service web-2\nclient_acl web\n", "!warning"}},
		{"return to all", "frontend f; bind :81; http-request return status 204", []string{"listen 81\nrespond 204\n", "!warning"}},
		{"backend that refuses", "use_backend no if { hdr(host) a.org }; backend no; http-request deny", []string{"route a.org respond 403\n", "!service no\n", "!warning"}},
		{"answers come first", "use_backend b if { path_beg /x/y/ }; http-request deny if { path_beg /x/ }; backend b; server s 10.0.0.2:80", []string{"route */x/* respond 403\n", "!route */x/y"}},
		{"listen as a backend", "http-request deny if { path_beg /x/ }; frontend f; bind :81; default_backend web", []string{"route */x/* respond 403\n", "!warning"}},
		{"redirect a name", "redirect prefix https://www.a.org code 301 if { hdr(host) -i a.org }", []string{"route a.org redirect to ", "redirect to https://www.a.org$path 301\n", "!warning"}},
		{
			"refusal before a redirect", "monitor-uri /up; http-request deny unless { src 10.0.0.0/8 }; redirect scheme https code 301",
			[]string{"client_acl web-redirect\nredirect https\n", "!warning: redirect"},
		},
		{"redirect all", "frontend f; bind :81; http-request redirect location https://a.org/b", []string{"redirect to https://a.org/b 302\n", "!warning"}},
		{"redirect to a directory", "redirect location /docs/ if { path /docs }", []string{"route *=/docs redirect to /docs/ 302\n", "redirect to /docs/ 302\n", "!warning"}},
		{"deny after a cut", `http-request replace-path ^/x/(.*) /\1; http-request deny if { path_beg /admin/ }`, []string{"route */admin/* respond 403\nroute */x/admin/* respond 403\n"}},
		{"redirect by a sample", "http-request redirect location http://a.org/%[path]", []string{"!\nredirect", "danger: http-request redirect"}},

		{"timeout server", "timeout server 30s", []string{"response_timeout 30\n", "\nhttp\n"}},
		{"timeout server of TCP", "mode tcp; timeout server 30s", []string{"!response_timeout"}},
		{"statuses without a server", "", []string{"!http_errors", "!warning"}},
		{"forward proxies", "server squid 10.0.0.9:3128", []string{"warning: port 3128: pen answers CONNECT with status 405"}},
		{"no tunnels in TCP", "mode tcp; server squid 10.0.0.9:3128", []string{"!CONNECT"}},
		{"a certificate is added", "http-request add-header X-Cert %[ssl_c_der,base64]", []string{"header request remove X-Cert\nheader request add X-Cert $client_cert\n", "forge"}},
		{"reuse", "http-reuse safe; server b 10.0.0.2:80 maxconn 9", []string{"http_reuse\n", "!warning"}},
		{"no reuse", "http-reuse never", []string{"!\nhttp_reuse", "with `http` and `http_reuse`, each request"}},
		{"leastconn", "balance leastconn", []string{"leastconn\n", "!weight"}},
		{"leastconn with weight 0", "balance leastconn; server b 10.0.0.2:80 weight 0", []string{"server b 10.0.0.2:80 weight 0 state drain"}},

		{
			"template", "server-template s 5 app.a.org:8080 maxconn 9 resolve-prefer ipv4; server z 10.0.0.9:80",
			[]string{"discover app.a.org port 8080 slots 1-5 family ipv4 max 9\nserver z 10.0.0.9:80", "!resolve 10"},
		},
		{"template of SRV", "server-template s 2-4 _http._tcp.a.org", []string{"discover _http._tcp.a.org slots 1-3\n", "!warning"}},
		{"one name twice", "server-template s 2 a.org:80; server-template t 2 a.org:81", []string{"danger: a.org: a service has one"}},
		{"backups from SRV", "server-template s 2 _http._tcp.a.org backup", []string{"!\ndiscover", "danger: server-template s"}},
		{"own name server", "resolvers r; nameserver consul 127.0.0.1:8600", []string{"danger: nameserver"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}

func TestPrefixesThatAreCutOff(t *testing.T) {
	kept := []string{"route */app/* b strip\n", "!warning"}
	for _, c := range []translation{
		{"manual", `http-request replace-path /app(/)?(.*) /\2`, kept},
		{"slash", `http-request replace-path ^/app/(.*)$ /\1`, kept},
		{"rest", `http-request replace-path /app(/.*) \1 if { path_beg /app/ }`, kept},
		{"regsub", `http-request set-path "%[path,regsub(^/app/?,/)]"`, kept},
		{"URI", `http-request set-uri %[url,regsub(^/app,/,)]`, []string{"route */app/* b strip\n", "haproxy sent //x", "!danger"}},
		{"old", `reqrep ^([^\ :]*)\ /app/(.*) \1\ /\2`, kept},
		{"below the route", `http-request replace-path ^/app/v1/(.*) /\1`, []string{"route */app/v1/* b strip\n", "route */app/* b\n", "!warning"}},
		{"another prefix", `http-request replace-path ^/other/(.*) /\1`, []string{"! strip\n", "!warning"}},
		{"another path", `http-request replace-path /app/(.*) /new/\1`, []string{"! strip\n", "danger: http-request replace-path"}},
		{"for some", `http-request replace-path /app/(.*) /\1 if { src 10.0.0.0/8 }`, []string{"! strip\n", "danger: http-request replace-path"}},
		{"without routes", `listen l; bind :81; server s 10.0.0.3:80; http-request replace-path /x/(.*) /\1`, []string{"route */x/* l-2 strip\nroute * l-2\n"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; frontend f; bind :80; use_backend b if { path_beg /app/ }; backend b; server s 10.0.0.2:80; ", "")
	}
}

// haproxy tests the rewritten path, also where pen cannot rewrite it.
func TestRuleBehindAnInexactStrip(t *testing.T) {
	const (
		exact    = `http-request replace-path ^/app/(.*) /\1; `
		midway   = `http-request replace-path ^/app(/)?(.*) /\2; `
		anywhere = `http-request replace-path /app/(.*) /\1; `
		deny     = "http-request deny if { path_beg /admin }; "
	)
	for _, c := range []translation{
		{"within a segment", midway + deny, []string{"danger: http-request deny"}},
		{"within the path", anywhere + deny, []string{"danger: http-request deny"}},
		{"choice of a backend", midway + "use_backend b if { path /x }", []string{"danger: use_backend"}},
		{"in a backend", midway + "default_backend c; backend c; server c 10.0.0.3:80; " + deny, []string{"danger: http-request deny"}},
		{"dot", `http-request replace-path ^/v1.0/(.*) /\1; ` + deny, []string{"danger: http-request deny"}},
		{"case", `reqirep ^([^\ ]*)\ /app/(.*) \1\ /\2; use_backend b if { path /x }`, []string{"danger: use_backend"}},
		{"query", `http-request replace-pathq /app/(.*) /\1 if { path /x }; ` + deny, []string{"danger: http-request deny"}},
		{"variable", "http-request set-var(txn.p) url; " + exact + "http-request deny if { var(txn.p) -m beg /app/admin }", []string{"danger: http-request deny"}},
		{"exact", exact + deny, []string{"route */app/admin* respond 403\n", "!danger"}},
		{"before it", deny + midway, []string{"warning: http-request replace-path", "!danger"}},
		{"no path", midway + "use_backend b if { hdr(host) -i b.test }", []string{"!danger"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; backend b; server b 10.0.0.2:80; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}
