package importer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const twoBackends = "defaults; mode http; backend a; server s 10.0.0.1:80; backend b; server s 10.0.0.2:80; frontend f; bind :80; default_backend a; "

func TestRefusalsFailClosed(t *testing.T) {
	const closed = "\nUNRESOLVED (access) haproxy.cfg:"
	for _, c := range []translation{
		{"path and address", "http-request deny if { path_beg /admin/ } !{ src 10.0.0.0/8 }", []string{"acl a permit 10.0.0.0/8\n", "route */admin/* a-restricted\n", "route * a\n", "service a-restricted\nclient_acl a\n", "!warning"}},
		{"path and header", "http-request deny if { path_beg /admin/ } !{ hdr(key) 1 }", []string{"route * a\n", closed}},
		{"challenge", "http-request auth if { path /x }", []string{"route *=/x f-401\n", `WWW-Authenticate Basic realm="f"`, "!warning"}},
		{"challenge with a realm", `http-request auth realm Staff\ only if { path /x }`, []string{`Basic realm="Staff only"`, "!warning"}},
		{"challenge by address", "http-request auth unless { src 10.0.0.0/8 }", []string{"permit 10.0.0.0/8\n", "warning: http-request auth"}},
		{"literal realm", "http-request auth realm '100% US$' if { path /x }", []string{`realm="100% US$$"`, "!warning"}},
		{"spaces in a realm", "http-request auth realm 'a  b' if { path /x }", []string{"warning: http-request auth: each run"}},
		{"value like a condition", "http-request auth realm unless", []string{"respond 401\n", `realm="unless"`}},
		{"status after a lost header", "http-request return hdr X %[src] status 503 if { path /x }", []string{"respond 503\n", "computed header X"}},
		{"status after a flag", "http-request return default-errorfiles status 503 if { path /x }", []string{"respond 503\n"}},
		{"header of a refusal", "http-request deny hdr X a if { path /x }; http-after-response del-header x", []string{"warning: http-after-response"}},
		{"tarpit", "http-request tarpit if { path /x }", []string{"route *=/x respond 500\n", "warning: http-request tarpit"}},
		{"regular expression", `http-request deny if { path_reg ^/admin/[0-9]+ }`, []string{"route * a\n", closed}},
		{"part of a path", "http-request deny if { path_sub /.git }", []string{"route */.git* respond 403\n", "get through now"}},
		{"in a backend", "use_backend c if { hdr(host) c.org }; backend c; server s 10.0.0.3:80; http-request deny if { hdr(key) 1 } { path /x }", []string{closed}},
		{"by a backend", "use_backend c if METH_POST { path /x }; backend c; http-request deny", []string{closed}},
		{"backends by address", "frontend g; bind :81; use_backend a if { src 10.0.0.0/8 }; use_backend b if { src 192.0.2.1 }", []string{"permit 10.0.0.0/8", "!permit 192.0.2.1", "danger: use_backend"}},
		{"nothing named", "http-request deny if HTTP_1.0", []string{"!respond 4", "danger: http-request deny", "get through now"}},
		{"exception in doubt", "http-request allow if { hdr(key) 1 }; http-request deny if { path /x }", []string{"route *=/x respond 403\n", "danger: http-request allow"}},
		{
			"before and after the PROXY header", "frontend g; bind :81 accept-proxy; default_backend b; tcp-request connection reject unless { src 10.5.0.0/24 }; tcp-request session reject if { src 192.0.2.1 }",
			[]string{"acl g permit 10.5.0.0/24\nacl g-2 deny 192.0.2.1\n", "proxy_in g\nclient_acl g-2\n", "danger: tcp-request connection reject"},
		},
	} {
		c.run(t, "haproxy.cfg", twoBackends+"use_backend b if { path /b }; ", "")
	}
}

func TestARequestWithoutAServerIsRefusedAsItsModeSays(t *testing.T) {
	const head = "defaults; mode http; backend a; server s 10.0.0.1:80; backend empty; frontend f; bind :80; use_backend a if { hdr(host) a.org }; "
	const tcp = "mode tcp; tcp-request inspect-delay 5s; tcp-request content accept if HTTP; "
	for _, c := range []translation{
		{"HTTP", "", []string{"route * respond 503\n"}},
		{"TCP", tcp, []string{"route * respond 403\n"}},
		{"TCP with a rule for HTTP", tcp + "http-request set-header X a", []string{"route * respond 403\n"}},
		{"TCP into an HTTP backend", tcp + "default_backend empty", []string{"route * respond 503\n"}},
	} {
		c.run(t, "haproxy.cfg", head, "")
	}
}

func TestLostProtectionBlocksTheStart(t *testing.T) {
	for _, text := range []string{
		"http-request deny if { path,lower -m beg /admin }",
		"http-request deny if { path_beg -i /admin }",
		"http-request allow unless { path_beg -i /admin }; http-request deny",
		"http-request deny unless { src 10.0.0.0/8 office.example }",
		"http-request redirect location /login unless { var(txn.ok) -m bool }",
		"http-request redirect location /login?to=%[path]",
		"http-request lua.login",
		"http-request set-path /public%[path]",
		"http-request del-header Authorization unless { src 10.0.0.0/8 }",
		"http-request replace-header Cookie a b",
		"http-request set-header Host %[ssl_fc_sni]",
		"http-request del-header Upgrade",
		"http-request del-header X- -m beg",
		"http-response deny if { status 500 }",
		"option http-restrict-req-hdr-names delete",
		"reqideny ^X-Admin",
		"bind :443 ssl crt a.pem verify required ca-file ca.pem crl-file crl.pem",
		"bind :81 interface eth1",
		".if defined(FROM_THE_UNIT); http-request deny; .endif",
		`.if "$FROM_THE_UNIT"; http-request deny; .endif`,
		`http-request deny unless { src "${FROM_THE_UNIT-0.0.0.0/0}" }`,
		"use_backend c if { hdr_sub(host) admin }; use_backend b if { hdr_end(host) .example.com }; backend c",
		"use_backend c if { path_beg -i /admin }; backend c; http-request del-header X-User; server s 10.0.0.1:80",
		"use_backend c if METH_POST; backend c; redirect scheme https unless { ssl_fc }; server s 10.0.0.1:80",
		"use_backend c if { src 192.0.2.0/24 }; backend c; http-request del-header X-User; server s 10.0.0.1:80",
	} {
		translation{text, text, []string{"UNRESOLVED (access) haproxy.cfg:10: "}}.run(t, "haproxy.cfg", twoBackends, "")
	}
	translation{"a line for each", "http-request deny if HTTP_1.0; http-request deny if HTTP_URL_ABS", []string{"UNRESOLVED (access) haproxy.cfg:10: ", "UNRESOLVED (access) haproxy.cfg:11: "}}.run(t, "haproxy.cfg", twoBackends, "")
	translation{"servers of its own", "use_backend c if { path_beg -i /c }; backend c; http-request del-header X-User; server s 10.0.0.3:80", []string{"!danger"}}.run(t, "haproxy.cfg", twoBackends, "")
	translation{"stricter than before", "http-request deny unless { path_beg -i /open }", []string{"!danger"}}.run(t, "haproxy.cfg", twoBackends, "")
}

func TestFormsOfConditions(t *testing.T) {
	routed := []string{"route a.org b\nroute * a\n", "\nhttp\n", "!warning"}
	var redirects strings.Builder
	for i := range 300 {
		fmt.Fprintf(&redirects, "redirect location /new%d if { path /old%[1]d }; ", i)
	}
	for _, c := range []translation{
		{"name with a port", "use_backend b if { hdr(host) -i a.org a.org:443 }", routed},
		{"only with another port", "use_backend b if { hdr(host) a.org:81 }", []string{"danger: use_backend: routes ignore the port"}},
		{"mode tcp before mode http", "mode tcp; tcp-request inspect-delay 5s; tcp-request content accept if HTTP; use_backend b if { hdr(host) a.org }", routed},
		{"regular expression", "use_backend b if { hdr_reg(host) -i ^a[.]org$ }", routed},
		{"variable", `acl n var(txn.h) -m str -i a.org; acl crt var(txn.h) -m reg -i ^([^\.]*)\.org(:([0-9]){1,5})?$; http-request set-var(txn.h) hdr(host); use_backend b if n crt`, routed},
		{"variable set twice", "http-request set-var(txn.h) hdr(host); http-request set-var(txn.h) path if METH_GET; use_backend b if { var(txn.h) -m str a.org }", []string{"!\nroute", "danger: use_backend"}},
		{"variable below an allow", "http-request allow if { path /x }; http-request set-var(txn.h) hdr(host); use_backend b if { var(txn.h) -m str a.org }", []string{"!\nroute", "danger: use_backend"}},
		{"domain", "use_backend b if { hdr_dom(host) a.org }; use_backend a if { hdr(host) ba.org a.org.uk }", []string{"route *.a.org b\nroute a.org b\nroute a.org.uk b\nroute * a\n", "warning: use_backend"}},
		{"any case", "use_backend b if { path_beg -i /Api }", []string{"route */Api* b\n", "route */api* b\n", "warning: use_backend", "!danger"}},
		{"part of a name", "use_backend b if { hdr_sub(host) -i shop }", []string{"route *shop* b\n", "!warning"}},
		{"Host before a TCP backend", "mode tcp; tcp-request inspect-delay 5s; tcp-request content accept if HTTP; use_backend c if { hdr(host) a.org }; backend c; mode tcp; server s 10.0.0.3:81", []string{"route a.org c\n", "\nhttp\n", "!danger"}},
		{"suffixes", `use_backend b if { path_reg \.(css|js)$ }`, []string{"route */*.css b\n", "route */*.js b\n", "!warning"}},
		{"named TLS test", "acl https ssl_fc; http-request redirect scheme https code 301 if !https", []string{"redirect https\n", "!danger"}},
		{"old Host rule", `reqirep ^Host: Host:\ a.org`, []string{"header request set Host a.org\n", "!danger"}},
		{"SNI without TLS", "use_backend b if { ssl_fc_sni a.org }", []string{"!\nroute", "!danger"}},
		{"SNI with HTTP", "bind :443 ssl crt a.pem; use_backend b if { ssl_fc_sni a.org }", []string{"route a.org b\n", "danger: use_backend: with `http`"}},
		{"default without TLS", "mode tcp; use_backend b if { req.ssl_sni a.org }", []string{"danger: default_backend: routes by SNI"}},
		{"no default", "frontend g; bind :81; use_backend b if { path /b }", []string{"route * respond 503\n", "!warning"}},
		{"loop", "use_backend b if { hdr(key) w }; default_backend c; backend c; redirect location https://w.org/ code 301", []string{"\nUNRESOLVED ", "may loop"}},
		{"too many services", redirects.String() + "http-request deny if { path /x }", []string{"\nUNRESOLVED ", "256 services"}},
		{"all of IPv6", "http-request deny if { path /x } { src ::/0 }", []string{"route *=/x respond 403\n", "!danger"}},
		{"all of IPv4", "http-request deny unless { src 0.0.0.0/0 }", []string{"permit ::1\n", "deny ::/0\n", "!danger"}},
		{"port without a name", "http-request deny if { hdr_end(host) :80 }", []string{"!respond 4", "danger: http-request deny"}},
		{"monitor with a query", "monitor-uri /up?x", []string{"danger: monitor-uri"}},
		{"monitor at the root", "monitor-uri /", []string{"danger: monitor-uri: routes ignore the query"}},
		{"mapped address", "http-request deny if { src ::ffff:10.0.0.0/104 } !{ src 10.1.0.0/16 }", []string{"permit 10.1.0.0/16\nacl f deny 10.0.0.0/8\n", "!danger"}},
		{"wildcard mask", "http-request deny if { path /x } !{ src 10.0.0.0/0.0.0.255 }", []string{"\nUNRESOLVED ", "danger: http-request deny"}},
		{"address that ends in zeros", "bind 10.0.0.0:81", []string{"listen 10.0.0.0:81\n"}},
		{"header after allow", "http-request del-header A; http-request allow if { path /x }; http-request del-header B", []string{"warning: http-request del-header B", "!del-header A"}},
		{"redirect after a cut", `http-request replace-path ^/a/(.*) /\1; http-request redirect prefix https://a.org if { path /x }`, []string{"danger: http-request redirect"}},
		{"dispatch beside a server", "listen l; bind :81; dispatch 10.0.0.4:80; server s 10.0.0.3:80", []string{"danger: dispatch"}},
		{"retry", "listen l; bind :81; server s 10.0.0.3:80; retry-on 503", []string{"warning: retry-on"}},
		{"statistics at a port in use", "listen s; bind 127.0.0.9:80; stats uri /", []string{"!\nweb", `warning: "web 80" is left out`}},
	} {
		c.run(t, "haproxy.cfg", twoBackends, "")
	}
}

func TestListsAndCertificatesInFiles(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"friends": "# office\n10.0.0.0/8\r\n\n ::1\n", "names": "a.org\r\nb.org \n", "certs": "a.pem\nb.pem\n", "strict": "a.pem [verify required] a.org\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []translation{
		{"addresses", "; tcp-request connection reject unless { src -f friends }", []string{"acl l permit ::1\nacl l permit 10.0.0.0/8\n", "!warning"}},
		{"trailing blank", "; mode http; http-request deny if { hdr(host) -f names }", []string{"route b.org respond 403\n", `danger: "b.org ": `}},
		{"missing addresses", "; tcp-request connection reject unless { src -f gone }", []string{"\nUNRESOLVED ", "danger: "}},
		{"certificates", "ssl crt certs.d/ crt-list certs crt c.pem", []string{"ssl_certificate certs.d/ a.pem b.pem c.pem\n", "!warning"}},
		{"client certificates for one name", "ssl crt-list strict", []string{"danger: crt-list"}},
		{"certificate without ssl", "crt a.pem", []string{"!ssl_certificate"}},
	} {
		c.run(t, filepath.Join(dir, "haproxy.cfg"), "listen l; server s 10.0.0.1:80; bind :443 ", "")
	}
}
