package checks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
	"pen/internal/config/internal/fixture"
)

func TestOptionsThatTheEngineIgnoresAreReported(t *testing.T) {
	const (
		direct = " has no effect with dsr_if"
		udp    = " has no effect with protocol udp"
	)
	for text, want := range map[string][]string{
		"dsr_if eth0\nhttp\nproxy_out v2\nidle_timeout 30":        {"http" + direct, "proxy_out" + direct, "idle_timeout" + direct},
		"dsr_if eth0\nserver 0 backup":                            nil,
		"dsr_if eth0\nserver 0 backup sticky":                     {"server 0: sticky" + direct + ": connections to a backup are reset when a preferred server is back; remove sticky, or dsr_if to keep them"},
		"dsr_if eth0\nprotocol udp\nqueue 5":                      {"queue" + direct},
		"dsr_if eth0\nroundrobin\nhealth tcp\nslow_start 9":       nil,
		"dsr_if eth0\nconn_max auto\nclients_max 100000\nno http": nil,
		"protocol udp\nkeepalive\nproxy_out v2\nidle_timeout 30":  {"keepalive" + udp},
		"protocol udp\nhttp_forwarded keep":                       {"http_forwarded" + udp}, // and not also "without http"
		"udp_dns":                                                 {"udp_dns has no effect without protocol udp"},
		"acl lb permit 10.0.0.0/8\ntarpit_acl lb":                 {"tarpit_acl has no effect without dsr_if"},
		"http\nproxy_out v2\nidle_timeout 30\nkeepalive":          nil,
	} {
		var got []string
		for _, f := range examined(t, "listen 10.0.0.10:80\nserver 0 address 10.0.0.21 port 80\n"+text+"\n") {
			got = append(got, f.What)
			if f.Strict != f.Idle || f.Line < 3 {
				t.Errorf("%q: got %v, want a fault for each idle line, at its keyword", text, f)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q:\ngot  %q\nwant %q", text, got, want)
		}
	}
}

// findingsOf returns the report on a file whose lines are separated by "; ".
func findingsOf(t *testing.T, c Checker, text string) (all []string, r config.Report) {
	t.Helper()
	r = c.Examine(load(t, strings.ReplaceAll(text, "; ", "\n")))
	for _, f := range r {
		all = append(all, fmt.Sprintf("%d %s", f.Line, f.What))
	}
	return all, r
}

func TestLinesThatCannotAct(t *testing.T) {
	const (
		office  = "acl office permit 10.9.0.0/16; "
		front   = "service front; listen 80; http; route * shop; "
		shop    = "service shop; server a 10.0.0.1:80; "
		site    = "service site; listen 443; http; server a 10.0.0.1:80; "
		closed  = "service closed; respond 403"
		plain   = "service plain; listen 80; http; "
		sorry   = plain + "ssl_servers verify; emergency 10.0.0.9:443; route a.test shop; "
		because = ", since a client takes only one: add `route "
	)
	for _, c := range []struct {
		text, want string // want begins the only finding
		refused    bool
	}{
		{office + "client_acl office; " + site, "2 client_acl has no effect outside a service", true},
		{"timeout 9; " + site, "1 timeout has no effect outside a service", true},
		{front + "ssl_servers verify; " + shop, "5 service front: ssl_servers has no effect without servers: it belongs in service shop", true},
		{front + "ssl_servers verify; " + shop + "ssl_servers verify", "", false},
		{sorry + shop, "4 service plain: ssl_servers has no effect on routed clients: it belongs in service shop, too", true},
		{office + plain + "ssl_servers verify; client_acl office; abuse 10.0.0.9:443; route a.test shop; " + shop, "5 service plain: ssl_servers has no effect on routed clients", true},
		{plain + "health tcp; emergency 10.0.0.9:80; route a.test shop; " + shop, "4 service plain: health has no effect on routed clients: it belongs in service shop", false},
		{plain + "sticky off; emergency 10.0.0.9:80; route a.test shop; " + shop, "4 service plain: sticky has no effect on routed clients", false},
		{plain + "health tcp; emergency 10.0.0.9:80; route a.test shop; " + shop + "health http /", "", false},
		{sorry + shop + "ssl_servers verify", "", false},
		{sorry + shop + "ssl_servers off", "", false},
		{sorry + "server a 10.0.0.2:443; " + shop, "", false},
		{front + "header request remove A; " + shop + "no header request a", "8 service shop: no header has no effect on the rules of a listening service: it belongs in service front", true},
		{"defaults; header response add A b; " + front + shop + "no header response A", "", false},
		{front + "health tcp; " + shop, "5 service front: health has no effect without servers", true},
		{front + "sticky cookie a; " + shop, "5 service front: sticky has no effect without servers", true},
		{front + "idle_timeout 9; " + shop, "5 service front: idle_timeout has no effect on routed clients: it belongs in service shop", true},
		{front + "emergency 10.0.0.9:80; " + shop, "5 service front: emergency has no effect, because route * sends all clients to service shop", true},
		{front + "server a 10.0.0.2:80; server b 10.0.0.3:80; " + shop, "5 service front: server has no effect, because route *", true},
		{front + "server a 10.0.0.2:80; no server a; " + shop, "", false},
		{office + front + "response_timeout 9; client_acl office; request_rate 1/1; header request remove A; " + shop, "", false},
		{office + front + shop + "proxy_in office", "8 service shop: proxy_in has no effect without listen: it belongs in service front", true},
		{office + front + "proxy_in office; " + shop + "proxy_in office", "", false},
		{front + shop + "ssl_certificate /a.pem", "7 service shop: ssl_certificate has no effect without listen", true},
		{front + shop + "http; http_reuse; sticky cookie a; maintenance", "", false},
		{site + shop, "6 service shop: server has no effect without listen or a route to this service", false},
		{site + closed, "6 service closed: respond has no effect without listen or a route", false},
		{site + "ssl_option no_tlsv1.2", "5 service site: ssl_option has no effect without ssl_certificate", true},
		{site + "ssl_alpn http/1.1; ssl_servers off; no proxy_in", "", false},
		{site + "health_rise 3; health_rise 1", "6 service site: health_rise is set twice", true},
		{site + "route */a gone; service gone; redirect to /; health tcp", "8 service gone: health has no effect without servers", true},
		{office + "listen /run/a; server a 10.0.0.1:80; client_acl office", "4 client_acl has no effect on a Unix socket", true},
		{"listen 10.0.0.9:80; dsr_if eth0; server a 10.0.0.1:80; client_rate 1/1", "4 client_rate has no effect with dsr_if", true},
		{"listen 80; ssl_servers verify", "1 no servers", false}, // commands may add them

		{site + "on_down reset", "5 service site: on_down reset acts like on_down close without health", true},
		{site + "source 10.0.0.9; transparent", "6 service site: transparent has no effect: source comes first", true},
		{site + "serve_standby", "5 service site: serve_standby has no effect without a vip", true},
		{site + "balance weight", "5 service site: weight is on and no server has a weight", true},
		{site + "timeout 0", "5 service site: timeout 0", true},
		{site + "server b 10.0.0.2:80 weight 2", "5 service site: the servers' weights have no effect", true},
		{site + "leastconn; prio", "5 service site: leastconn has no effect while prio is on", true},
		{"defaults; leastconn; " + site + "prio", "2 service site: leastconn has no effect while prio is on", false},
		{"defaults; on_down reset; " + site + "health tcp; service b; listen 81; server a 10.0.0.1:81", "", false},
		{generated + "now; " + site + "health_rise 3", "6 service site: health_rise has no effect without health", false},

		// The next server may be the one that these lines are for.
		{site + "resolve 9", "5 service site: resolve has no effect", false},
		{site + "discover_keep 9", "5 service site: discover_keep has no effect", false},
		{"defaults; queue 5; " + front + shop, "2 defaults: queue has no effect: no server has a max", false},
		{site + "server a prio 2", "5 service site: a server's prio has no effect", false},

		{"defaults; health tcp; ssl_servers verify; http_reuse; " + front + shop, "", false},
		{"defaults; keepalive; service a; listen 53; protocol udp; server a 10.0.0.1:53; " + site, "", false},
		{"defaults; ssl_client_certificate require; " + front + shop, "2 defaults: ssl_client_certificate has no effect without ssl_certificate", true},
		{office + site + "defaults; client_acl office", "7 defaults: client_acl has no effect: no new service follows", true},
		{site + "route */a closed; " + closed + "; defaults; route */b closed", "9 defaults: route */b has no effect: no new service follows", true},
		{office + "listen /run/a; server a 10.0.0.1:80 acl office", "3 a server's acl has no effect on a Unix socket", true},
		{"defaults; timeout 9; defaults; timeout 8; " + site, "2 defaults: timeout has no effect: no new service follows", true},
		{generated + "now; " + front + "health tcp; " + shop + "health tcp; service more; listen 81; http; redirect https; health tcp", "", false},

		{front + shop + "http; route */admin closed; " + closed, "8 service shop: route */admin has no effect without listen: it belongs in service front", true},
		{plain + "route * site; " + site + "route */admin closed; " + closed, "4 service plain: route * skips route */admin of service site" + because + "*/admin closed`", true},
		{plain + "route a.test site; " + site + "route */admin closed; " + closed, "4 service plain: route a.test skips route */admin of service site" + because + "a.test/admin closed`", true},
		{plain + "route */app site; " + site + "route */*.env closed; " + closed, "4 service plain: route */app skips route */*.env of service site" + because + "*/app/*.env closed`", true},
		{plain + "route */app site strip; " + site + "route */admin closed; " + closed, "4 service plain: route */app skips route */admin of service site" + because + "*/app/admin closed`", true},
		{plain + "route */app/* site strip; " + site + "route *=/a closed; " + closed, "4 service plain: route */app/* skips route *=/a of service site" + because + "*=/app/a closed`", true},
		{plain + "route */app site strip; " + site + "route */*.env closed; " + closed, "4 service plain: route */app skips route */*.env of service site" + because + "*/app/*.env closed`", true},
		{plain + "route */app site strip; route */app/admin closed; " + site + "route */admin closed; " + closed, "", false},
		{plain + "route a.test/app site strip; " + site + "route */admin closed; route a.test/admin site; " + closed, "", false},
		{plain + "route */app site; " + site + "route */admin closed; " + closed, "", false},
		{plain + "route * site; " + site + "route a.test shop; " + shop, "4 service plain: route * skips route a.test of service site" + because + "a.test shop`", false},
		{plain + "route * site; route */admin closed; " + site + "route */admin closed; " + closed, "", false},
		{plain + "route * site; route */admin site; " + site + "route */admin closed; " + closed, "", false},
		{plain + "route */app site; route a.test site; " + site + "route b.test/admin closed; " + closed, "", false},
		{plain + "route a.test site; " + site + "route * closed; route a.test site; " + closed, "", false},
	} {
		got, report := findingsOf(t, Checker{}, c.text)
		if c.want == "" && got != nil || c.want != "" && (len(got) == 0 || !strings.HasPrefix(got[0], c.want)) || !report.Lenient().OK() {
			t.Errorf("%s:\ngot  %q\nwant %q", c.text, got, c.want)
		}
		if len(got) > 1 && !strings.Contains(got[1], "closed: respond has no effect") { // which follows from the first
			t.Errorf("%s: got %q, want one finding", c.text, got)
		}
		if report.OK() == c.refused {
			t.Errorf("%s: got %q, want an error: %t", c.text, got, c.refused)
		}
	}
}

func TestAParkedServiceOnlyGetsWarnings(t *testing.T) {
	const (
		office = "acl office permit 10.9.0.0/16; "
		live   = "service front; listen 80; http; route * blue; service blue; server a 10.0.0.1:80; "
		green  = "service green; server a 10.0.0.2:80; "
	)
	for text, ok := range map[string]bool{
		live + "client_acl office; " + green + "client_acl office":  true,
		live + "service green; client_acl office":                   false,
		"server a 10.0.0.2:80; client_acl office; " + live:          false,
		"defaults; ssl_client_certificate require; " + green + live: false,
	} {
		if got, report := findingsOf(t, Checker{}, office+text); got == nil || report.OK() != ok {
			t.Errorf("%s: got %q, want only warnings: %t", text, got, ok)
		}
	}
}

// What a keyword requires is an error wherever the setting comes from.
func TestRequirementsNeedNoStatements(t *testing.T) {
	p := running(t, "defaults\nrequest_rate 1/1\nservice a\nlisten 80\nserver a 10.0.0.1:80\nservice b\nlisten 81\nhttp\nserver a 10.0.0.1:80\n")
	if r := (Checker{}).Examine(p, nil).Lenient(); len(r) != 1 || r.OK() || !strings.HasPrefix(r[0].What, "service a: request_rate needs http") {
		t.Errorf("got %v", r)
	}
}

func TestASiteFileNeedsNoLinesOfTheNode(t *testing.T) {
	const text = goodConf + "http\nhttp_log\nserve_standby\n"
	if got := checked(t, text); len(got) != 2 || !strings.Contains(got[0].What, "that line belongs in pen.conf") {
		t.Errorf("pen.conf: got %v, want two warnings", got)
	}
	fixture.Put(t, map[string]string{"site.conf": text})
	line, err := config.ParseArgs([]string{"-F", "site.conf"})
	if err != nil {
		t.Fatal(err)
	}
	if got := (Checker{}).Check(t.Context(), line); len(got) > 0 {
		t.Errorf("site.conf: got %v", got)
	}
}

func TestTheOutputOfConfigPassesTheCheck(t *testing.T) {
	p := running(t, "defaults; health tcp; health_rise 3; service plain; listen 80; http; redirect https; service site; listen 81; server a 10.0.0.1:80")
	var text strings.Builder
	if err := config.WriteBrief(&text, p.View, p.Local, CommentOutIdle); err != nil {
		t.Fatal(err)
	}
	got, _ := findingsOf(t, Checker{}, text.String())
	if got != nil || !strings.Contains(text.String(), "\n# no effect: health_rise 3\n") || !strings.Contains(text.String(), "\nhealth_rise 3\n") {
		t.Errorf("got %q for\n%s\nwant no finding, and health_rise as a comment and as a line", got, &text)
	}
}

// A finding of the settings alone is a standing problem.
func TestServersThatComeAndGoLeaveNoFault(t *testing.T) {
	const site = "service a; listen 80 81; server a 10.0.0.1; "
	for _, text := range []string{"server b 10.0.0.2", "server b 10.0.0.2:80 prio 2 weight 2 health_port 9", "balance weight", "queue 5; resolve 9"} {
		if got := (Checker{}).Examine(running(t, site+text), nil).Strict(); len(got) > 0 {
			t.Errorf("%s: got %v, want no fault", text, got)
		}
	}
}

func TestRoutesOfDefaultsAreNotComparedWithEachOther(t *testing.T) {
	var text strings.Builder
	text.WriteString("defaults; http; ")
	for i := range 3000 {
		fmt.Fprintf(&text, "route */p%d s%d; ", i, i%2)
	}
	for i := range 10 {
		fmt.Fprintf(&text, "service s%d; listen %d; server a 10.0.0.1:80; ", i, 8000+i)
	}
	p := running(t, text.String())
	c := &checkRun{Plan: p}
	from, to := p.View.Service("s9"), p.View.Service("s0")
	var skip *skippedRoute
	allocations := testing.AllocsPerRun(1, func() { skip = c.worstSkip(from, c.routesTo(from, to), to) })
	if skip != nil || allocations > 100 {
		t.Errorf("got %v after %.0f allocations, want no skip and no work for each route", skip, allocations)
	}
}

func TestALineThatAnotherCancelsIsReported(t *testing.T) {
	const (
		web     = "listen 80, http, server a 10.0.0.1:80, "
		ranked  = "listen 3307, server a 10.0.0.1:3306 prio 1, server b 10.0.0.2:3306 prio 2"
		push    = ", service push, listen 81, http, server a 10.0.0.1:81, follow site"
		checked = "http, server a 10.0.0.1:443, health https /"
	)
	for text, want := range map[string]string{
		ranked:                    "2:1: error: a server's prio has no effect, so all servers get clients: add `balance prio`",
		ranked + ", balance prio": "",
		web + "server b 10.0.0.2:80 prio 2 backup":                     "",
		"listen 10.0.0.9:80, dsr_if eth0, server a 10.0.0.1:80 prio 1": "prio has no effect with dsr_if",

		"service site, " + web + "sticky cookie a" + push:                                    "that service goes by its cookie",
		"service site, " + web + "sticky cookie a" + push + ", sticky cookie a":              "that service goes by its cookie",
		"service site, " + web + "sticky cookie a, follow push" + push + ", sticky cookie a": "",
		"service site, " + web + "sticky address" + push:                                     "",

		web + "redirect to https://a.test$path":                     "4:1: warning: redirect to answers every request",
		web + "redirect https":                                      "4:1: warning: redirect https answers every request here",
		web + "redirect https, ssl_certificate /a.pem":              "",
		web + "redirect https, acl lb permit 10.9.0.1, proxy_in lb": "",
		"listen 80, http, redirect https":                           "",

		web + "divert header User-Agent GPTBot Bytespider closed, service closed, respond 403": "is one phrase, not a list",
		web + "divert header User-Agent GPTBot closed, service closed, respond 403":            "",
		web + "divert header Authorization Bearer abc closed, service closed, respond 403":     "",
		"listen 80, http, redirect to https://a.test$path":                                     "",

		web + "header request set X-Forwarded-Proto https;":                     "4:1: warning: header X-Forwarded-Proto: the final semicolon",
		web + "header request set Forwarded proto=https;host=a":                 "",
		web + "header response set Content-Security-Policy default-src 'self';": "",

		web + "sticky cookie JSESSIONID": "4:1: warning: pen sets the cookie JSESSIONID itself",
		web + "cookie PHPSESSID":         "overwrites the application's",
		web + "sticky cookie route":      "",

		"listen 443, " + checked:                         "without it: remove `http` if the clients' TLS should pass through; otherwise add `ssl_servers verify`",
		"listen 443, ssl_certificate /a.pem, " + checked: "without it: add `ssl_servers verify`",
	} {
		wantReport(t, text, want, strings.Contains(want, "error: "))
	}
}

func TestALimitBeforeRoutesNeedsItsTargets(t *testing.T) {
	const (
		front = "service front, listen 80, http, client_conn_max 2, "
		site  = "route * site, service site, server a 10.0.0.1:80"
	)
	for text, want := range map[string]string{
		front + site: "4:1: error: service front: client_conn_max has no effect on routed clients: it belongs in service site, too",
		front + "server a 10.0.0.2:80, route a.test site, service site, server a 10.0.0.1:80": "no effect on routed clients",
		front + site + ", client_conn_max 9":                                                  "",
		front + site + ", no client_conn_max":                                                 "",
		front + "route * site, service site, respond 200":                                     "",
		"defaults, client_conn_max 2, service front, listen 80, http, " + site:                "",
	} {
		wantReport(t, text, want, want != "")
		if got := (Checker{}).Examine(running(t, strings.ReplaceAll(text, ", ", "; ")), nil); len(got) > 0 {
			t.Errorf("%s, without its lines: got %v", text, got)
		}
	}
}

func TestConnMaxBeforeRoutesNeedsItsTargets(t *testing.T) {
	const (
		front = "service front, listen 80, http, conn_max 900, "
		site  = "route a.test site, service site, server a 10.0.0.1:80"
	)
	for text, want := range map[string]string{
		front + site:                                                      "4:1: error: service front: conn_max has no effect on routed clients: it belongs in service site, too",
		front + site + ", conn_max 9":                                     "",
		front + site + ", conn_max auto":                                  "",
		front + "server a 10.0.0.2:80, " + site:                           "",
		front + "route * site, service site, respond 200":                 "",
		"service front, listen 80, http, conn_max auto, " + site:          "",
		"service front, listen 80, http, " + site:                         "",
		"listen 80, http, " + site:                                        "",
		"defaults, conn_max 900, service front, listen 80, http, " + site: "",
	} {
		wantReport(t, text, want, want != "")
	}
}

func TestLinesAboutWhatAlwaysHappens(t *testing.T) {
	const (
		site   = "service site, listen 80, http, server a 10.0.0.1:80, "
		second = ", service b, listen 81, http, server a 10.0.0.1:80"
		target = "route a.test b, service b, server a 10.0.0.2:80, "
		kept   = "no header only deletes rules"
	)
	for text, want := range map[string]string{
		site + "http_errors, http_forwarded trusted":                                                 "",
		site + "no http_errors":                                                                      "5:1: error: no http_errors has no effect",
		"defaults, no http_errors, " + site + "timeout 9" + second:                                   "2:1: error: no http_errors",
		site + "no header request X-Forwarded-Host":                                                  kept,
		site + "no header request x_real_ip":                                                         kept,
		site + target + "no header request Forwarded":                                                kept,
		"defaults, no header request Forwarded, " + site + "http" + second:                           kept,
		site + "no header request X-Other, no header response Forwarded":                             "",
		site + "http_forwarded append, no header request Forwarded":                                  "",
		site + "no header request Forwarded, header request add Forwarded a":                         "",
		"defaults, header request set X-Real-IP a, " + site + "no header request X-Real-IP" + second: "",
	} {
		wantReport(t, text, want, want != "")
	}
	wantReport(t, site+"balance hash header X-Forwarded-User", "X-Forwarded-User is dropped", false)
	wantReport(t, site+"balance hash header X-Real-IP", "", false)
}

func TestAForgeableCertificateHeader(t *testing.T) {
	const (
		app    = "service app, server a 10.0.0.1:80, "
		plain  = "service plain, listen 80, http, route a.test app, "
		secure = "service secure, listen 443, http, ssl_certificate /a.pem, ssl_ca_file /ca, ssl_client_certificate request, route a.test app, "
		rule   = "header request set X-Cert $client_cert"
		forged = "can send their own X-Cert to the servers of service app"
	)
	for text, want := range map[string]string{
		app + plain + secure + rule:                                                 "clients of service plain " + forged,
		app + plain + "header request add X-Cert none, " + secure + rule:            forged,
		app + plain + secure + "auth basic /users\nheader request set X-Cert $user": "clients of service plain " + forged,
		app + secure + "header request add X-Cert $client_cert_subject":             "clients of service secure " + forged,
		app + secure + rule:         "",
		plain + secure + app + rule: "",
		app + plain + "header request remove x_cert, " + secure + rule:            "",
		app + "redirect https, " + plain + secure + rule:                          "",
		app + plain + secure + "header request set X-Forwarded-Cert $client_cert": "",
	} {
		wantReport(t, text, want, want != "")
	}
}

func TestADivertThatCannotAct(t *testing.T) {
	const (
		front    = "service front, listen 80, http, "
		writes   = "divert method PUT push, "
		registry = "route r.test registry, service registry, server a 10.0.0.1:5000, "
		own      = "server a 10.0.0.1:5000, "
		push     = "service push, server a 10.0.0.1:5000, auth basic /users"
	)
	for text, want := range map[string]string{
		front + writes + registry + push:                                                "divert has no effect without servers",
		front + "server a 10.0.0.2:80, " + writes + registry + push:                     "has no effect on the requests that a route sends to service registry",
		"service plain, listen 81, http, route * front, " + front + own + writes + push: "has no effect on the requests that service plain sends here",
		front + own + "divert method PUT POST push, " + writes + push:                   "can never match",
		front + own + "divert header X-Real-IP 10. push, " + push:                       "a client's X-Real-IP is dropped",
		front + own + "divert header x_forwarded_host push, " + push:                    "is dropped",
		front + own + "divert header A push, header request set A b, " + push:           "this service sets A",

		front + own + writes + push:                                                  "",
		front + own + writes + registry + push:                                       "",
		front + own + "divert header A push, header request remove A, " + push:       "",
		front + own + "divert header X-Real-IP push, http_forwarded append, " + push: "",
	} {
		wantReport(t, text, want, want != "")
	}
}

func TestOnlyASavedFileIsExemptFromRefusals(t *testing.T) {
	const fault = "ssl_servers_ca_file /ca\n"
	for saved, want := range map[string]bool{"": false, fault: true} {
		fixture.Put(t, map[string]string{"saved.conf": generated + "now\nlisten 80\nserver a 10.0.0.1:80\n" + saved})
		text := "include saved.conf\n"
		if saved == "" {
			text += fault
		}
		if got, report := findingsOf(t, Checker{}, text); len(report.Strict()) != 1 || report.OK() != want {
			t.Errorf("%q: got %q, want one fault, accepted: %t", text, got, want)
		}
	}
}

// generated begins a file that `write` has saved.
const generated = "# Generated by pen "
