package importer

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const tlsBackends = "; backend site; mode http; server s 10.0.0.1:80; backend admin; mode http; server a 10.0.0.2:80; backend vault; server v 10.0.0.3:443"

func TestAFrontendThatHandsNamesToAnotherIsJoinedWithIt(t *testing.T) {
	const (
		outer     = "frontend outer; bind :443; tcp-request inspect-delay 5s; tcp-request content accept if { req.ssl_hello_type 1 }; "
		someGo    = "use_backend vault if { req.ssl_sni -i vault.test }; default_backend link; "
		someStay  = "use_backend link if { req.ssl_sni -i www.test admin.test }; default_backend vault; "
		link      = "backend link; server l LINK send-proxy-v2; "
		inner     = "frontend inner; mode http; bind LINK accept-proxy ssl crt a.pem; use_backend admin if { hdr(host) -i admin.test }; default_backend site"
		usual     = outer + someGo + link + inner
		apart     = "danger: server: line"
		unchanged = "!route vault.test vault passthrough\n"
	)
	joined := []string{"service inner\nlisten 443\n", "route vault.test vault passthrough\n", "route admin.test admin\n", "route * site\n", "!proxy_", "!danger", "!service outer"}
	for _, c := range []struct {
		name, link, text string
		want             []string
	}{
		{"abstract socket", "abns@tls", usual, joined},
		{"Unix socket", "/run/tls.sock", usual, joined},
		{"loopback", "127.0.0.1:8443", usual, joined},
		{"the others pass", "abns@tls", outer + someStay + link + inner, []string{"route * vault passthrough\n", "route www.test site\n", "route admin.test admin\n", "!danger"}},
		{"a list for all", "abns@tls", outer + "tcp-request connection reject if { src 10.9.0.0/16 }; " + someGo + link + inner, append(joined, "client_acl outer\n")},
		{"a port that others reach", "10.0.0.9:8443", usual, []string{apart, "`route NAME SERVICE passthrough`", unchanged}},
		{"without the client's address", "127.0.0.1:8443", strings.NewReplacer(" send-proxy-v2", "", " accept-proxy", "").Replace(usual), []string{apart, unchanged}},
		{"a list for the ended names", "abns@tls", usual + "; tcp-request session reject if { src 10.9.0.0/16 }", []string{apart, unchanged}},
		{"a closed path", "abns@tls", usual + "; http-request deny if { path_beg /x }", []string{apart, unchanged}},
		{"a closed method", "abns@tls", usual + "; http-request deny if METH_TRACE", append(joined, "service site\npath / deny if method TRACE\n")},
		{"certificates for the ended names", "abns@tls", strings.Replace(usual, "a.pem", "a.pem verify required ca-file ca.pem", 1), []string{apart, unchanged}},
		{"a name in both", "abns@tls", usual + "; use_backend admin if { hdr(host) -i vault.test }", []string{apart, unchanged}},
	} {
		translation{c.name, strings.ReplaceAll(c.text, "LINK", c.link), c.want}.run(t, "haproxy.cfg", "", tlsBackends)
	}
}

func TestClientCertificatesOfACertificateList(t *testing.T) {
	const (
		byName   = "; use_backend admin if { hdr(host) -i admin.test }"
		verified = "a.pem\na.pem [verify required ca-file staff.pem] admin.test\n"
	)
	exact := []string{"ssl_certificate a.pem\n", "ssl_client_certificate require\nssl_ca_file staff.pem\nserver a ", "!danger"}
	advised := []string{"danger: crt-list", "route these names to services of their own", "!\nssl_client_certificate require\nssl_ca_file staff"}
	for _, c := range []struct {
		name, list, rules string
		want              []string
	}{
		{"a name with its own backend", verified, byName, exact},
		{"two names", strings.Replace(verified, "admin.test", "admin.test ops.test", 1), "; use_backend admin if { hdr(host) -i admin.test ops.test }", exact},
		{"optional", strings.Replace(verified, "required", "optional", 1), byName, []string{"ssl_client_certificate request\n", "!danger"}},
		{"a list", strings.Replace(verified, "]", " crl-file r.pem]", 1), byName, []string{"ssl_crl_file r.pem\n", "danger: crl-file"}},
		{"no backend of its own", verified, "", advised},
		{"a shared backend", verified, "; use_backend admin if { hdr(host) -i admin.test ops.test }", advised},
		{"a way by path", verified, byName + "; use_backend admin if { path_beg /admin }", advised},
		{"a wildcard", strings.Replace(verified, "admin.test", "*.test", 1), byName, advised},
		{"the default certificate", strings.TrimPrefix(verified, "a.pem\n"), byName, advised},
		{"two CAs for a name", verified + "b.pem [verify required ca-file others.pem] admin.test\n", byName, advised},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, "list"), []byte(c.list), 0o600); err != nil {
			t.Fatal(err)
		}
		const front = "frontend f; mode http; bind :443 ssl crt-list list; default_backend site"
		translation{c.name, c.rules, c.want}.run(t, filepath.Join(dir, "haproxy.cfg"), front, tlsBackends)
	}
}
