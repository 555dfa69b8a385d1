package checks

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// wantReport checks that a text has one finding with these words, or none for "", and whether it is an error.
func wantReport(t *testing.T, text, want string, refused bool) {
	t.Helper()
	report := examined(t, strings.ReplaceAll(text, ", ", "\n")+"\n")
	if len(report) != min(len(want), 1) || !strings.Contains(fmt.Sprint(report), want) || report.OK() == refused {
		t.Errorf("%s:\ngot %v, want %q, refused: %t", text, report, want, refused)
	}
}

func TestAListMustSayWhatUnlistedClientsGet(t *testing.T) {
	const office, open, hidden = "acl o permit 192.0.2.0/24, ", "has a permit and ends with a deny", "has a deny that never matches"
	for _, c := range []struct{ list, listen, want string }{
		{office + "acl o deny 198.51.100.7", "80", open},
		{office + "acl o deny 192.0.0.0/8", "80", open},
		{office + "acl o deny 0.0.0.0/0", "[::]:80", open},
		{office + "acl o deny ::/0", "80", open},
		{office + "acl o deny all, acl o deny 10.0.0.1", "80", open},
		{"acl o permit all, acl o deny all", "80", open},
		{"acl o permit 255.255.255.255, acl o deny 10.0.0.1", "80", open}, // after `remove` of the only permit
		{"geoip_db /a.mmdb, " + office + "acl o deny country SE", "80", open},
		{office + "acl o deny 192.0.2.7, acl o deny all", "80", hidden},
		{office + "acl o deny 192.0.2.7, acl o permit all", "80", hidden},
		{office + "acl o deny 192.0.2.7, acl o permit 10.0.0.1", "80", hidden},
		{"acl o permit all, acl o deny 192.0.2.7, acl o permit all", "80", hidden},

		{"acl o deny 192.0.2.7", "[::]:80", ""},
		{"acl o deny all", "[::]:80", ""},
		{"acl o deny 192.0.2.7, " + office + "acl o permit 10.0.0.1", "[::]:80", ""},
		{office + "acl o deny all", "[::]:80", ""},
		{office + "acl o deny 0.0.0.0/0", "80", ""},
		{office + "acl o deny 0.0.0.0/0, service six, listen [::]:81, server a 10.0.0.1:80, service default", "80", ""},
		{office + "acl o deny ::/0, acl o deny 0.0.0.0/0", "[::]:80", ""},
		{"acl o permit 0.0.0.0/0, acl o deny all", "[::]:80", ""},
		{office + "acl o deny 192.0.0.0/8, acl o permit all", "[::]:80", ""},
	} {
		for _, use := range []string{
			"client_acl o", "path /admin client_acl o", "client_rate 1/1, client_exempt_acl o", "server a acl o", "maintenance except o", "proxy_in o",
		} {
			want := c.want
			if use == "proxy_in o" && strings.Contains(c.list, "deny 0.0.0.0/0") && !strings.Contains(c.list, "::/0") {
				want = open // a PROXY header can name an IPv6 client
			}
			wantReport(t, c.list+", listen "+c.listen+", http, server a 10.0.0.1:80, "+use, want, want != "")
		}
	}
}

func TestTheExceptionsOfABlockListOverruleAnIncludedPart(t *testing.T) {
	part := filepath.Join(t.TempDir(), "downloaded.conf")
	if err := os.WriteFile(part, []byte("acl o deny 192.0.2.7\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const site = ", listen 80, server a 10.0.0.1:80, client_acl o"
	wantReport(t, "acl o permit 192.0.2.0/24, include "+part+", acl o permit all"+site, "never matches", false)
	wantReport(t, "acl o permit 192.0.2.0/24, include "+part+", acl o deny all"+site, "never matches", true)
	wantReport(t, "acl o permit all, include "+part+", acl o permit all"+site, "never matches", true)
}

func TestListsThatAFinalDenyDoesNotOpen(t *testing.T) {
	const list, site = "acl o permit 127.0.0.0/8, acl o deny 10.0.0.1, ", "listen 80, http, server a 10.0.0.1:80"
	wantReport(t, list+site, "", false)
	wantReport(t, list+site+", control_acl o, client_from X-Real-IP o", "", false)
	wantReport(t, list+"acl o deny 127.0.0.9, control_acl o, "+site, "never matches", true)
}

func TestANumberedListOfTheOnlyServiceKeepsTheClassicRule(t *testing.T) {
	const list, site = "acl 1 permit 192.0.2.0/24, acl 1 deny 192.0.0.0/8, ", "listen 80, server a 10.0.0.1:80, client_acl 1"
	wantReport(t, list+site, "ends with a deny", false)
	wantReport(t, list+"service site, "+site, "ends with a deny", true)
}

func TestAListThatProtectsNothing(t *testing.T) {
	const site, list = "service site, listen 80, http, server a 10.0.0.1:80, ", "acl o permit 127.0.0.0/8, acl o permit 10.0.0.1, "
	wantReport(t, site+list+"timeout 9", "pen.conf:5:1: error: access list o is not used", true)
	wantReport(t, list+site+"timeout 9", "", false)
	wantReport(t, site+list+"path /a client_acl o", "", false)
	wantReport(t, site+list+"control_acl o", "", false)
	wantReport(t, "acl o deny country SE, "+site+"client_acl o", "match nobody without a database", true)
	wantReport(t, "acl o deny country SE, "+site+"timeout 9", "match nobody without a database", false)
	wantReport(t, site+"client_rate 1/1, client_exempt_acl 1", "nobody has limits", true)
	wantReport(t, site+"client_acl 1", "access list 1 is empty", true)
	wantReport(t, "listen 80, server a 10.0.0.1:80, client_acl 1", "access list 1 is empty", false)
	const target = "route a.test b, service b, server a 10.0.0.2:80, http_forwarded remove"
	wantReport(t, site+"http_forwarded append, "+target, "http_forwarded has no effect without listen", true)
	wantReport(t, site+target, "", false)
}

func TestALineThatProtectsNothingIsReported(t *testing.T) {
	const site = "service site, listen 443, http, server a 10.0.0.1:80, "
	const plain, sso = "service plain, listen 80, http, redirect https, ", "service sso, server a 10.0.0.2:80, "
	wantReport(t, site+plain+"auth basic /users", "no effect on redirect https", true)
	wantReport(t, "defaults, auth basic /users, "+site+plain, "", false)
	wantReport(t, site+"route */oauth2 sso, "+sso+"path /admin deny", "no route brings that path here", true)
	wantReport(t, site+"route */oauth2 sso strip, "+sso+"path /admin deny", "", false)
	wantReport(t, site+"route */oauth2 sso, "+sso+"path /oauth2/admin deny, path /*.sql deny, auth basic /users", "", false)
	wantReport(t, "defaults, path /.git deny, "+site+"route */oauth2 sso, "+sso, "", false)
	wantReport(t, site+"route */admin sso, route a.test site, "+sso+"auth basic /users", "lets requests bypass route */admin", true)
	wantReport(t, "listen 80, server a 10.0.0.1:80, route a.test sso, "+sso, "add `http`", false)
}

func TestServingFailedServersNeedsNoSinglePrimary(t *testing.T) {
	const site = "service a, listen 80, server a 10.0.0.1:80, health http /primary, "
	wantReport(t, site+"health_all_down serve", "health_all_down serve has no effect with single_primary", true)
	wantReport(t, site+"health_all_down serve, no single_primary", "", false)
	wantReport(t, site+"health_all_down refuse", "", false)
}

func TestClientLimitWarnings(t *testing.T) {
	for text, want := range map[string]string{
		"client_prefix 24 56":                                         "client_prefix has no effect without client_conn_max and client_rate",
		"client_rate 5/1\nclient_exempt_acl 1":                        "access list 1 is empty, so it permits everybody, and nobody has limits",
		"client_rate 5/1\nclient_exempt_acl nowhere":                  "there is no access list of that name, and nobody would be without limits",
		"conn_max 100\nclient_conn_max 100":                           "one client can take all 100 connections",
		"client_rate 5/1\nacl 1 permit 10.0.0.1\nclient_exempt_acl 1": "",
		"request_rate 5/1":                                            "request_rate needs http",
		"http\nrequest_rate 5/1 count\nclient_prefix 24 56":           "",
		"acl 1 permit 10.0.0.1\nclient_from A 1":                      "client_from needs http",
		"http\nacl 1 permit 10.0.0.1\nclient_from A 1":                "",
		"http\nacl 1 deny 10.0.0.1\nclient_from A 1":                  "needs an access list with a permit entry",
		"http\nclient_from A nowhere":                                 "acl nowhere permit ADDRESS",
		"http\nacl 1 permit 0.0.0.0/0\nclient_from A 1":               "a client can claim any address",
		"service routed\nclient_from A 1":                             "client_from has no effect without listen",
		"queue_timeout 5":                                             "queue_timeout has no effect without queue",
		"queue 5":                                                     "no server has a max, so none is ever full",
		"queue 5\nprotocol udp":                                       "queue has no effect with protocol udp",
		"server 0 max 10\nqueue 500\nconn_max 500":                    "each queued client also uses one of the 500 slots of conn_max",
		"server 0 max 10\nqueue 5":                                    "",
	} {
		all, _ := findingsOf(t, Checker{}, "listen 80\nserver 0 address 10.0.0.1 port 80\n"+text)
		got := strings.Join(all, "\n")
		if want == "" && got != "" || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", text, got, want)
		}
	}
}

func TestCheckOfProxyHeaders(t *testing.T) {
	const rest = "listen 8080\nserver 0 address 10.0.0.1 port 80\n"
	for text, want := range map[string]string{
		"proxy_out v1":                              "",
		"proxy_out v2\nno proxy_out":                "",
		"acl 3 permit 10.0.0.0/8\nproxy_in 3":       "",
		"acl edge permit 10.0.0.0/8\nproxy_in edge": "",
		"proxy_in nosuch":                           "error: proxy_in nosuch: there is no access list of that name, and nobody would be believed",
		"tarpit_acl nosuch":                         "error: tarpit_acl nosuch: there is no access list of that name, and nobody would be held",
		"no proxy_in":                               "",
		"proxy_in 3":                                "warning: access list 3 is empty, so every client must send a PROXY header, and can claim any address",
		"protocol udp\nproxy_out v2":                "",
		"protocol udp\nproxy_out v1":                "error: proxy_out v1 is for protocol tcp: with datagrams each one begins with a header of version 2, use proxy_out v2",
		"protocol udp\nacl 3 deny ::/0\nproxy_in 3": "",
	} {
		var got []string
		for _, f := range examined(t, rest+text+"\n") {
			got = append(got, f.Severity+": "+f.What)
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%s: got %s, want %s", text, all, want)
		}
	}
}

func TestCheckOfResolve(t *testing.T) {
	for text, want := range map[string]string{
		"server 0 address 10.0.0.1 port 80\nresolve 5":                             "warning: resolve has no effect: no server is given by a name",
		"server 0 address /run/s\nresolve 5":                                       "warning: resolve has no effect: no server is given by a name",
		"server 0 address www1 port 80\nresolve 5":                                 "",
		"server 0 address 10.0.0.1 port 80\nemergency www1:80\nresolve 5":          "",
		"server 0 address 10.0.0.1 port 80\nresolve 5\nno resolve":                 "",
		"server 0 address www1 port 80\nserver 1 address www1 port 80\nresolve 5":  "",
		"server 0 address www1 port 80\nserver 1 address www1 port 80\nno resolve": "warning: server 1 is the same as server 0",
	} {
		var got []string
		for _, f := range examined(t, "listen 8080\n"+text+"\n") {
			got = append(got, f.Severity+": "+f.What)
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%s: got %s, want %s", text, all, want)
		}
	}
}
