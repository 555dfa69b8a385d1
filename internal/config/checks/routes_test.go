package checks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

func TestCheckOfRoutes(t *testing.T) {
	for text, want := range map[string]string{
		"route a.test shop\n" + fixture.ShopService:                                       "",
		"http\nroute a.test/x shop\nroute * shop\n" + fixture.ShopService:                 "",
		"http\nredirect https\n":                                                          "",
		"redirect https\n":                                                                "2 error: redirect needs http",
		"http\nroute a.test default\n":                                                    "3 warning: route a.test: service default has no servers",
		"http\nroute a.test default\nredirect https\n":                                    "",
		"route @nontls shop\nroute a.test shop\n" + fixture.ShopService:                   "",
		"http\nroute @nontls shop\n" + fixture.ShopService:                                "3 error: route @nontls can never match",
		"ssl_certificate /c\nroute @nontls shop\n" + fixture.ShopService:                  "",
		"http\nroute */a shop nocase\nroute */A shop\n" + fixture.ShopService:             "",
		"http\nroute */a shop nocase\nroute */A shop nocase\n" + fixture.ShopService:      "3 warning: route */a can never match: with nocase, route */A takes",
		"route a.test shpo\n":                                                             "2 error: route a.test: unknown service shpo",
		"route a.test/x shop\n" + fixture.ShopService:                                     "2 error: route a.test/x can never match",
		"route 10.0.0.10 shop\n" + fixture.ShopService:                                    "2 error: route 10.0.0.10 can never match",
		"route * shop\n" + fixture.ShopService + "protocol udp\n":                         "2 error: route *: routes are between services of TCP",
		"route * shop\n" + fixture.ShopService + "ssl_certificate /c\n":                   "2 error: route *: without http and ssl_certificate here TLS passes unopened",
		"route * shop\n" + fixture.ShopService + "route b.test default\n":                 "5 error: service shop: route b.test has no effect without listen",
		"route a.test default\nroute A.test shop\n" + fixture.ShopService:                 "3 error: route a.test is set twice",
		"http\nroute * shop\n" + fixture.ShopService + "ssl_client_certificate require\n": "3 error: route *: service shop requires a client certificate, and this port has no TLS",
	} {
		got := ""
		for _, f := range examined(t, "listen 8080\n"+text) {
			got += fmt.Sprintf("%d %s: %s\n", f.Line, f.Severity, f.What)
		}
		if !strings.HasPrefix(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestCheckOfClosedPaths(t *testing.T) {
	const services = fixture.ShopService + "service closed\nrespond 403\nservice staff\nclient_acl 1\nserver 0 address 10.0.0.2 port 80\n"
	advice := func(routes string) string {
		for _, f := range examined(t, "acl 1 permit 10.0.0.5\nlisten 8080\nhttp\nroute "+strings.ReplaceAll(routes, ", ", "\nroute ")+"\n"+services) {
			if _, rest, ok := strings.Cut(f.What, "add `route "); ok && f.Strict {
				route, _, _ := strings.Cut(rest, "`")
				return route
			}
		}
		return ""
	}
	for _, c := range [][2]string{
		{"*/admin closed, a.test shop", "a.test/admin closed"},
		{"*/admin staff, *.test shop", "*.test/admin staff"},
		{"*.test=/a/b closed, a.test/a shop", "a.test=/a/b closed"},
		{"*/*.env closed, */app shop", "*/app/*.env closed"},
		{"*/admin closed, * shop, */v1 shop strip", "*/v1/admin closed"},
		{"*/api/admin closed, * shop, */v1 shop strip /api", "*/v1/admin closed"},
		{"*/admin closed, * shop, */v1 shop strip /api", ""},
		{"*/admin closed, * shop, */v1 shop strip /admin/public", ""},
		{"*/admin closed, * shop, */v1 shop nocase strip", "*/v1/admin closed"},
		{"*/app/admin closed, */app shop nocase strip", ""},
		{"*/*.env closed, */app shop nocase", "*/app/*.env closed nocase"},
		{"*/*.env closed, */app shop nocase strip", "*/app/*.env closed"},
		{"*/*.env closed, */app/* shop nocase strip", "*/app/*.env closed"},
		{"*/*.env closed, */app/v* shop nocase strip", "*/app/v*.env closed nocase"},
		{"*/admin closed nocase, a.test shop, a.test/admin closed", "a.test/admin closed nocase"},
		{"*/admin/x closed, a.test/ADMIN shop nocase", "a.test/admin/x closed"},
		{"*/admin closed, */git shop strip", ""},
		{"*/admin closed, a.test shop, a.test/admin shop", ""},
		{"*/admin closed, a.test/admin/public shop, a.test/other shop, * shop", ""},
		{"*/a/b closed, a.test shop, a.test/a closed", ""},
		{"*.test/admin closed, a.example shop", ""},
		{"* closed, a.test shop", ""},
		{"admin* closed, *.example.com shop", "admin*.example.com closed"},
		{"admin* staff, *.example.com/api shop", "admin*.example.com/api staff"},
		{"*admin* closed, *.example.com shop", "*admin*.example.com closed"},
		{"*.lan closed, static* shop", "static*.lan closed"},
		{"admin.* closed, *.example.com shop, admin.*.example.com closed", "admin.example.com closed"},
		{"admin* closed, *.example.com shop, admin*.example.com shop", ""},
		{"admin* closed, *.io shop, * shop, admin.test shop, admin-help* shop, www.example* shop", ""},
		{"a*/admin closed, a.test shop", "a.test/admin closed"},
		{"*.test/admin closed, static* shop", "static*/admin closed"},
		{"*.test/admin closed, a* shop, a*.example shop", ""},
	} {
		routes, want := c[0], c[1]
		if got := advice(routes); got != want {
			t.Errorf("%s: advice %q, want %q", routes, got, want)
		} else if want != "" && advice(routes+", "+want) != "" {
			t.Errorf("%s: the warning stays after adding %s", routes, want)
		}
	}
}

func TestSkippedRoutesWithOptions(t *testing.T) {
	for _, c := range [][3]string{
		{"*/v2 shop strip /api", "*/api/admin closed", "*/v2/admin closed"},
		{"*/v2 shop strip /api", "*/admin closed", ""},
		{"*/v2 shop strip /api", "*/*.env closed", "*/v2/*.env closed"},
		{"* shop\nroute */admin closed", "*/admin closed nocase", "*/admin closed nocase"},
		{"* shop\nroute */admin closed nocase", "*/admin closed nocase", ""},
	} {
		got := ""
		for _, f := range examined(t, "listen 8080\nhttp\nroute "+c[0]+"\n"+fixture.ShopService+"listen 8081\nhttp\nroute "+c[1]+"\nservice closed\nrespond 403\n") {
			if _, rest, ok := strings.Cut(f.What, "only one: add `route "); ok {
				got, _, _ = strings.Cut(rest, "`")
			}
		}
		if got != c[2] {
			t.Errorf("%q before %q: advice %q, want %q", c[0], c[1], got, c[2])
		}
	}
}

func TestATargetThatVerifiesClientsOtherwiseIsReported(t *testing.T) {
	const verifying = "http\nssl_certificate /c\nssl_client_certificate require\nssl_ca_file /ca\n"
	const port = "listen 8443\n"
	for _, c := range []struct {
		ofListener, ofTarget string
		want                 bool
	}{
		{"", port, false},
		{"ssl_ca_path /more\n", "", false},
		{"", port + "ssl_ca_file /other\n", true},
		{"ssl_ca_path /more\n", port, false},
		{"", port + "ssl_ca_path /more\n", true},
		{"", port + "ssl_sni_path /names\n", true},
		{"ssl_sni_path /names\n", port + "ssl_sni_path /names\n", false},
		{"", port + "ssl_crl_file /crl\n", false},
		{"ssl_crl_file /crl\n", port, false},
		{"ssl_crl_file /crl\n", port + "ssl_crl_file /crl\n", false},
		{"ssl_ca_path /more\n", port + "ssl_client_certificate off\n", false},
	} {
		for _, way := range []string{"route */a shop\n", "divert method PUT shop\n"} {
			text := "listen 443\nserver a 10.0.0.2:80\n" + verifying + c.ofListener + way + fixture.ShopService + verifying + c.ofTarget
			findings := examined(t, text)
			got := slices.ContainsFunc(findings, func(f config.Finding) bool {
				return f.Strict && (strings.Contains(f.What, "bypass the CAs") || strings.Contains(f.What, "handshake cannot know"))
			})
			if got != c.want {
				t.Errorf("got a fault: %t, want %t, for:\n%s", got, c.want, text)
			}
		}
	}
}

func TestCheckOfAnswersInRoutes(t *testing.T) {
	const own = "server a 10.0.0.1:80\n"
	for _, c := range [][2]string{
		{"http\nroute a.test respond 200\n", ""},
		{"http\nroute a.test respond 200\n" + own, ""},
		{"http\nroute * respond 404\nroute a.test shop\n" + fixture.ShopService, ""},
		{"route a.test respond 200\n", "error: route a.test: an answer needs http"},
		{"http\nroute a.test respond 200 \"a b\"\n", "warning: route a.test: the quotes are sent"},
		{"http\nroute a.test respond 200 a #b\n", `warning: route: "#b" begins a comment`},
		{"http\nroute a.test respond 403 unless client office\n", "error: route a.test takes no condition"},
		{"http\nroute */admin respond 404 nocase\n" + own, "error: route */admin: nocase would be sent as the body"},
		{"http\nroute * respond 200\nhealth tcp\n" + own, "route * answers all clients"},
		{"http\nroute a.test respond 403\nroute a.test shop\n" + fixture.ShopService, "error: route a.test is set twice"},
		{"http\nroute */admin respond 403 secret\nroute a.test shop\n" + fixture.ShopService, "error: route a.test lets requests bypass route */admin respond 403: add `route a.test/admin respond 403`"},
		{"http\nroute */admin nocase respond 403\nroute a.test shop\n" + fixture.ShopService, "add `route a.test/admin nocase respond 403`"},
		{"http\nroute */admin respond 403\nroute a.test/admin respond 404\nroute a.test shop\n" + fixture.ShopService, ""},
		{"http\nroute */admin respond 403\nroute a.test redirect to https://b.test$path\n" + own, ""},
		{"http\nroute */ping respond 200\nroute a.test shop\n" + fixture.ShopService, ""},
		{"http\nroute * shop\n" + fixture.ShopService + "listen 81\nhttp\nroute */admin respond 403 secret\n", "error: route * skips route */admin of service shop, since a client takes only one: add `route */admin respond 403 (hidden)`"},
		{"http\nroute * shop\nroute */admin respond 403\n" + fixture.ShopService + "listen 81\nhttp\nroute */admin respond 403\n", ""},
	} {
		got := ""
		for _, f := range examined(t, "listen 8080\n"+c[0]) {
			got += fmt.Sprintf("%s: %s\n", f.Severity, f.What)
		}
		if !strings.Contains(got, c[1]) || (c[1] == "") != (got == "") {
			t.Errorf("%s: got %q, want %q", c[0], got, c[1])
		}
	}
}

func TestCheckOfDefaultRoutes(t *testing.T) {
	const web = "service web\nlisten 8080\n"
	for text, want := range map[string]string{
		web + "http\nservice other\nlisten 8081\nhttp\n":       "",
		web + "server 0 address 10.0.0.2 port 80\n":            "2 error: defaults: route */a has no effect: no service that follows has listen and http",
		web + "http\nredirect https\n":                         "6 error: service web: route */a of defaults bypasses the redirect to HTTPS",
		web + "http\nredirect to https://a.test$path\n":        "6 error: service web: route */a of defaults bypasses the redirect",
		web + "http\nroute * up\nservice up\nredirect https\n": "6 error: service web: route */a of defaults bypasses the redirect",
		web + "http\nredirect to http://a.test$path\n":         "",
		web + "http\nredirect https\nroute */a shop\n":         "",
	} {
		got := ""
		for _, f := range examined(t, "defaults\nroute */a shop\n"+text+fixture.ShopService) {
			got += fmt.Sprintf("%d %s: %s\n", f.Line, f.Severity, f.What)
		}
		if !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestCheckOfHTTP(t *testing.T) {
	const rest = "listen 8080\nserver 0 address 10.0.0.1 port 80\n"
	for text, want := range map[string]string{
		"http":                         "",
		"http\nhttp_forwarded append":  "",
		"http\nprotocol udp":           "error: http has no effect with protocol udp",
		"http_forwarded keep":          "error: http_forwarded has no effect without http",
		"no http\nhttp_forwarded keep": "error: http_forwarded has no effect without http",
		"http\nhttp_forwarded trusted": "",
		"http_forwarded remove":        "",
	} {
		var got []string
		for _, f := range examined(t, rest+text+"\n") {
			got = append(got, f.Severity+": "+f.What)
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%q: got %s, want %s", text, all, want)
		}
	}
}

func TestFindingsAboutPagesAndCheckHeaders(t *testing.T) {
	const checked = "health http /\n"
	for text, want := range map[string]string{
		"http\nerror_page 502 /a\nerror_page 503 /a":                "",
		"http\nerror_page 502 /a\nno error_page\nerror_page 502 /b": "",
		"http\nerror_page 502 /a\nerror_page 502 /b":                "error_page 502 is set twice",
		"error_page 504 /a": "error_page has no effect without http",
		checked + "health_header A b\nhealth_header C d":    "",
		checked + "health_header A b\nhealth_header a c":    "health_header a is set twice",
		checked + "health_header A b #c":                    "begins a comment",
		"health tcp\nhealth_header A b":                     "health_header has no effect on health tcp",
		"health tcp\nhealth_header A b\nno health_header a": "",
	} {
		got := ""
		for _, f := range examined(t, "listen 10.0.0.10:80\nserver 0 address 10.0.0.21 port 80\n"+text+"\n") {
			got += f.What
		}
		if !strings.Contains(got, want) || (want == "" && got != "") {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
