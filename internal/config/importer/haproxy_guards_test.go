package importer

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/state"
)

func TestRefusalsByMethodHeaderOrPasswordBecomeConditions(t *testing.T) {
	const closed, exact = "\nUNRESOLVED (access) haproxy.cfg:", "!warning"
	bots := filepath.Join(t.TempDir(), "bots")
	if err := os.WriteFile(bots, []byte("GPTBot\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []translation{
		{"a method", "http-request deny if METH_TRACE", []string{"\npath / deny if method TRACE\n", exact}},
		{"named methods", "acl w method PUT; acl w method -i post; http-request deny if w", []string{"deny if method PUT POST\n", exact}},
		{"other methods", "http-request deny if !METH_GET !METH_POST", []string{"deny unless method GET HEAD POST\n", "a WebSocket", "!includes HEAD"}},
		{"alternatives", "http-request deny unless METH_PUT or METH_POST", []string{"deny unless method PUT POST\n", exact}},
		{"GET alone", "http-request deny unless { method GET }", []string{"deny unless method GET\n", "includes HEAD"}},
		{"another status", "http-request deny deny_status 405 if METH_PUT", []string{"deny if method PUT\n", "with status 403"}},
		{"lower case", "http-request deny if { method put }", []string{"!path /", closed}},
		{"part of a method", "http-request deny if { method -m beg P }", []string{"!path /", closed}},
		{"with a path", "http-request deny if METH_PUT { path_beg /api }", []string{"route */api* a-restricted\n", "service a-restricted\npath / deny if method PUT\n", exact}},
		{"after an exception", "http-request allow if { path /up }; http-request deny if METH_PUT", []string{"route *=/up a\n", "route * a-restricted\n", exact}},
		{"after a doubt", "http-request allow if { hdr(key) 1 }; http-request deny if METH_PUT", []string{"deny if method PUT\n", "danger: http-request allow"}},
		{"before an answer", "http-request deny if METH_PUT; http-request return status 204", []string{"path / deny if method PUT\n", "respond 204\n"}},
		{"after an answer", "http-request return status 204; http-request deny if METH_PUT", []string{"!path /"}},
		{"before a refusal", "http-request deny if METH_PUT; http-request deny", []string{"!path /", "respond 403\n"}},
		{"with an address", "http-request deny if METH_PUT !{ src 10.0.0.0/8 }", []string{"acl f permit 10.0.0.0/8\n", "path / client_acl f if method PUT\n", exact}},
		{"beside an address", "http-request deny unless { src 10.0.0.0/8 }; http-request deny if METH_PUT", []string{"client_acl f\n", "path / deny if method PUT\n", exact}},

		{"texts", "http-request deny if { hdr_sub(User-Agent) -i GPTBot CCBot }", []string{"deny if header user-agent GPTBot\n", "deny if header user-agent CCBot\n", exact}},
		{"a file", "acl bot req.fhdr(user-agent) -m sub -i -f " + bots + "; http-request deny if bot", []string{"deny if header user-agent in " + bots + "\n", "keep it", "!UNRESOLVED"}},
		{"letter case", "http-request deny if { hdr_sub(via) Bot }", []string{"deny if header via Bot\n", "ignores letter case"}},
		{"presence", "http-request deny if { req.hdr(proxy) -m found } or { hdr_sub(via) -i a }", []string{"deny if header proxy\n", "deny if header via a\n", exact}},
		{"absence", "http-request deny unless { req.hdr(key) -m found }", []string{"!path /", closed}},
		{"a whole value", "http-request deny if { hdr(via) -i a }", []string{"!path /", closed}},
		{"two headers", "http-request deny if { hdr_sub(a) -i a } { hdr_sub(b) -i b }", []string{"!path /", closed}},
		{"a header unless another", "http-request deny if { hdr_sub(a) -i a } !{ hdr_sub(b) -i b }", []string{"!path /", closed}},
		{"a header and a method", "http-request deny if { hdr_sub(a) -i a } METH_PUT", []string{"!path /", closed}},
		{"a header or a method", "http-request deny if { hdr_sub(a) -i a } or METH_PUT", []string{"!path /", closed}},
		{"a header and an address", "http-request deny if { hdr_sub(a) -i a } !{ src 10.0.0.0/8 }", []string{"!path /", closed}},
		{"a computed header", "http-request set-header A %[src,map_ip(m)]; http-request deny if { hdr_sub(a) -i x }", []string{"!path /", closed}},
		{"a header by address", "http-request set-header A 1 if { src 10.0.0.0/8 }; http-request deny if { hdr(a) -m found }", []string{"!path /", closed}},
		{"a deleted header", "http-request del-header A; http-request deny if { hdr(a) -m found }", []string{"!path /", closed}},
		{"beside other headers", "http-request del-header B; http-response del-header A; http-request deny if { hdr(a) -m found }", []string{"deny if header a\n"}},
		{"a text like a keyword", `http-request deny if { hdr_sub(a) -i "in b" }`, []string{"!path /", closed}},

		{"a password", "http-request auth unless { http_auth(staff) }", []string{"\nauth basic staff.htpasswd\n", "pen does not start before staff.htpasswd"}},
		{"a group", "http-request auth unless { http_auth_group(staff) admin }", []string{"\nauth basic staff-admin.htpasswd\n"}},
		{"for all but OPTIONS", "acl in http_auth(u); http-request auth if !in !METH_OPTIONS", []string{"unless method OPTIONS\n", "only as a CORS preflight"}},
		{"for writes", "acl in http_auth(u); http-request auth if !in !METH_GET", []string{"auth basic u.htpasswd unless method GET HEAD\n"}},
		{"outside the office", "http-request auth unless { src 10.0.0.0/8 } or { http_auth(u) }", []string{"acl f permit 10.0.0.0/8\n", "u.htpasswd unless client f\n"}},
		{"for guests", "http-request auth if { src 10.0.0.0/8 } !{ http_auth(u) }", []string{"acl f permit 10.0.0.0/8\n", "u.htpasswd if client f\n"}},
		{"for a name", "http-request auth if { hdr(host) a.org } !{ http_auth(u) }", []string{"route a.org a-restricted\n", "service a-restricted\nauth basic u.htpasswd\n"}},
		{"by method and address", "http-request auth if !METH_GET !{ src 10.0.0.0/8 } !{ http_auth(u) }", []string{"!\nauth basic", closed}},
		{"by header", "http-request auth if { hdr_sub(a) b } !{ http_auth(u) }", []string{"!\nauth basic", closed}},
		{"either of two lists", "http-request auth unless { http_auth(u) } or { http_auth(v) }", []string{"!\nauth basic", closed}},
		{"users are refused", "http-request deny if { http_auth(u) }", []string{"!\nauth basic", closed}},
		{"a challenge alone", "http-request auth if METH_PUT", []string{"!path /", closed}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; backend a; server s 10.0.0.1:80; frontend f; bind :80; default_backend a; ", "")
	}
}

func TestRulesBeyondTheLimitOfLinesAreUnresolved(t *testing.T) {
	for _, rules := range []int{state.MaxRestrictions, state.MaxRestrictions + 30} {
		text := "listen web\n mode http\n bind :80\n server a 10.0.0.1:80\n"
		for i := range rules {
			text += fmt.Sprintf(" http-request deny if { hdr_sub(user-agent) -i bot%dx }\n", i)
		}
		file, notes, _ := translated(t, parseSource(t, "haproxy.cfg", text))
		lines, exceeds := strings.Count(file, "\npath / deny if header"), rules > state.MaxRestrictions
		if lines != state.MaxRestrictions || strings.Contains(file, "UNRESOLVED") != exceeds || strings.Contains(notes, "NAME in FILE") != exceeds {
			t.Errorf("%d rules: got %d lines, and the notes %s", rules, lines, notes)
		}
	}
}
