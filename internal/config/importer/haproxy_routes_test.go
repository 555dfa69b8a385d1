package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pen/state"

	"pgregory.net/rapid"
)

type visit struct {
	host, path string
	source     netip.Addr
}

// modelTest is a condition of haproxy, and what its manual says about it.
type modelTest struct {
	text  string
	holds func(visit) bool
}

func modelTests() (all []modelTest) {
	add := func(fetch, values string, holds func(visit, string) bool) {
		for value := range strings.FieldsSeq(values) {
			text := "{ " + fetch + " " + value + " }"
			all = append(all, modelTest{text, func(v visit) bool { return holds(v, value) }}, modelTest{"!" + text, func(v visit) bool { return !holds(v, value) }})
		}
	}
	add("hdr(host)", "a.org www.a.org", func(v visit, s string) bool { return v.host == s })
	add("hdr_end(host)", ".org .a.org a.org", func(v visit, s string) bool { return strings.HasSuffix(v.host, s) })
	add("hdr_beg(host)", "www. a x.a", func(v visit, s string) bool { return strings.HasPrefix(v.host, s) })
	add("path", "/ /a /a/", func(v visit, s string) bool { return v.path == s })
	add("path_beg", "/a /a/ /a/b /a.p", func(v visit, s string) bool { return strings.HasPrefix(v.path, s) })
	add("path_end", ".php /b /", func(v visit, s string) bool { return strings.HasSuffix(v.path, s) })
	add("src", "10.0.0.0/8 10.1.0.0/16 2001:db8::/64", func(v visit, s string) bool { return netip.MustParsePrefix(s).Contains(v.source) })
	return all
}

// modelRule is `ACTION if|unless A B || C`.
type modelRule struct {
	action  string
	unless  bool
	a, b, c modelTest
}

func (r modelRule) String() string {
	return fmt.Sprintf("%s %s %s %s || %s", r.action, map[bool]string{false: "if", true: "unless"}[r.unless], r.a.text, r.b.text, r.c.text)
}

// firstAction is that of the first rule with a keyword that holds.
func firstAction(rules []modelRule, keyword string, v visit) string {
	for _, r := range rules {
		if action, ok := strings.CutPrefix(r.action, keyword+" "); ok && (r.a.holds(v) && r.b.holds(v) || r.c.holds(v)) != r.unless {
			return action
		}
	}
	return ""
}

// serverFor follows a request through the new file as pen's manual describes it.
func serverFor(file string, view *state.View, v visit) string {
	front := view.Services[slices.IndexFunc(view.Services, func(s *state.Service) bool { return s.Listen.Text != "" })]
	bestPattern := ""
	to, bestName, bestPath := front, "", state.Path{}
	for pattern, route := range front.Routes {
		name, text := state.SplitPattern(pattern)
		path := state.ParsePath(text)
		if !state.NameMatches(name, v.host) || !path.Matches([]byte(v.path)) {
			continue
		}
		if bestName == "" || cmp.Or(state.CompareNames(name, bestName), path.Compare(bestPath)) < 0 {
			to, bestName, bestPath = view.Target(route), name, path
			bestPattern = pattern
		}
	}
	if front.Routes[bestPattern].Answer == "respond 403" || !permits(file, front.ClientACL, v.source) || !permits(file, to.ClientACL, v.source) || to.HTTP.Respond == 403 {
		return "refused"
	}
	return to.Servers[0].Name
}

func permits(file string, list state.List, client netip.Addr) bool {
	others := true
	for line := range strings.Lines(file) {
		if w := strings.Fields(line); len(w) == 4 && w[0] == "acl" && w[1] == list.String() {
			if network, _ := parseNetwork(w[3]); network.Contains(client) || w[3] == "all" {
				return w[2] == "permit"
			}
			others = w[2] == "deny"
		}
	}
	return others
}

func TestRoutesAndListsDoWhatTheRulesDid(t *testing.T) {
	t.Parallel()
	anyRule := rapid.Custom(func(t *rapid.T) modelRule {
		action := rapid.SampledFrom([]string{"use_backend b", "use_backend c", "http-request deny", "http-request allow", "tcp-request content reject"}).Draw(t, "action")
		test := rapid.SampledFrom(slices.DeleteFunc(modelTests(), func(m modelTest) bool { return action[0] == 'u' && strings.Contains(m.text, "src") }))
		return modelRule{action, rapid.Bool().Draw(t, "unless"), test.Draw(t, "a"), test.Draw(t, "b"), test.Draw(t, "c")}
	})
	rapid.Check(t, func(r *rapid.T) {
		rules := rapid.SliceOfN(anyRule, 1, 5).Draw(r, "rules")
		text := "defaults\nmode http\nbackend b\nserver b 10.9.0.2:80\nbackend c\nserver c 10.9.0.3:80\nlisten a\nbind :80\nserver a 10.9.0.1:80\n"
		for _, rule := range rules {
			text += rule.String() + "\n"
		}
		file, notes, _ := translated(t, parseSource(t, "haproxy.cfg", text))
		view := checked(t, file)
		for host := range strings.FieldsSeq("a.org www.a.org x.a.org b.org www.org aa.org www.net") {
			for path := range strings.FieldsSeq("/ /a /a/ /ab /a/b /a/bc/ /a/x/b /a.php /a.p.php /a/b.php /x.php /b /x/") {
				for source := range strings.FieldsSeq("10.0.0.1 10.1.0.1 192.0.2.1 2001:db8::1 2001:db9::1") {
					v := visit{host, path, netip.MustParseAddr(source)}
					want := cmp.Or(firstAction(rules, "use_backend", v), "a")
					if firstAction(rules, "tcp-request", v) != "" || firstAction(rules, "http-request", v) == "deny" {
						want = "refused"
					}
					if got := serverFor(file, view, v); got != want || strings.Contains(notes, "danger") {
						r.Fatalf("%v: got %s, want %s and no danger\n%s\n%s%s", v, got, want, text, file, notes)
					}
				}
			}
		}
	})
}

func TestRoutesRedirectsAndTLS(t *testing.T) {
	const own = "listen l; bind :81; server s 10.0.0.3:443 ssl "
	lost := []string{"!\nroute", "danger: use_backend"}
	for _, c := range []translation{
		{"name", "use_backend b if { hdr(Host) -i A.org c.org }", []string{"route a.org b\nroute c.org b\nroute * a\n", "http_forwarded off", "!warning"}},
		{"a suffix that ends a closed prefix", "http-request deny if { path_end /b } !{ hdr(host) a.org } || { path_beg /a/b }", []string{"route a.org/a/b* respond 403\n", "!danger"}},
		{"name and path", "acl n hdr_end(host) .a.org; use_backend b if n { path_beg /x/ } || { path -m beg /y/ }", []string{"route */y/* b\nroute *.a.org/x/* b\n", "!warning"}},
		{"a name past a closed path", "use_backend b if { hdr(host) -i a.org }; " +
			"use_backend c if { path_beg /admin/ }; backend c; http-request deny", []string{"route a.org/admin/* b\n", "!danger"}},
		{"a prefix past a closed ending", "use_backend b if { path_beg /x/ }; use_backend c if { path_end .env }; backend c; http-request deny", []string{"route */x/*.env b\n", "!danger"}},
		{"a block list with an exception", "tcp-request connection reject if { src 10.0.0.0/8 } !{ src 10.0.0.1 }", []string{"acl f permit 10.0.0.1\nacl f deny 10.0.0.0/8\nacl f permit all\n", "!danger"}},
		{"overlapping names", "use_backend b if { hdr_sub(host) .b. }; use_backend c if { hdr_beg(host) a }; backend c; http-request deny", []string{"route *.b.* b\n", "!left out", "applies the refusal"}},
		{"part of a word", "use_backend b if { path_beg /x }", []string{"route */x* b", "!warning"}},
		{"unopened TLS", "mode tcp; use_backend b if { req.ssl_sni -i a.org }", []string{"route a.org b", "!\nhttp\n"}},
		{"negated", "use_backend b if !{ path_beg /x }", []string{"route */x* a\nroute * b\n", "!warning"}},
		{"unless", "use_backend b unless { path_beg /x }", []string{"route */x* a\nroute * b\n", "!warning"}},
		{"from a file", "use_backend b if { hdr(host) -f names }", lost},
		{"with an address", "use_backend b if { path_beg /x } { src 10.0.0.0/8 }", lost},
		{"list of the backend", "use_backend c if { path_beg /x/ }; backend c; http-request deny unless { src 10.0.0.0/8 }; server s 10.0.0.3:80", []string{"service c\nclient_acl c\n"}},
		{"route to itself", "use_backend c if { path_beg /x/ }; backend c; server s 127.0.0.1:80", []string{"route */x/* c\n", "!server s 127.0.0.1", "danger: server"}},
		{"redirect", "bind :443 ssl crt a.pem; redirect scheme https code 301 if !{ ssl_fc }", []string{"listen 80\nredirect https\n\n", "listen 443", "!warning: redirect"}},
		{"redirect alone", "frontend g; bind :81; http-request redirect scheme https", []string{"listen 81\nredirect https\n"}},
		{"redirect of some", "redirect scheme https if !{ ssl_fc } !{ path_beg /.well-known }", []string{"route */.well-known* a\nroute * f-redirect\n", "!danger"}},
		{"redirect elsewhere", "redirect location https://a.org/", []string{"redirect to https://a.org/ 302\n", "warning: backend a"}},
		{"HTTP/2", "bind :443 ssl crt a.pem alpn h2,http/1.1", []string{"ssl_alpn h2,http/1.1\n", "\nhttp\n"}},
		{"any certificate", own + "verify none", []string{"ssl_servers insecure"}},
		{"verified", own + "ca-file ca.pem sni str(a.org)", []string{"ssl_servers_name a.org\nssl_servers verify\nssl_servers_ca_file ca.pem", "!warning: s"}},
		{"TLS to some", own + "verify none; server t 10.0.0.4:80", []string{"danger: ssl"}},
		{"error page", "errorfile 503 /srv/503.http", []string{"`error_page 503 FILE`"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; backend a; server s 10.0.0.1:80; backend b; server s 10.0.0.2:80; frontend f; bind :80; default_backend a; ", "")
	}
}
