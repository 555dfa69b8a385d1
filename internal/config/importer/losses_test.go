package importer

import (
	"strings"
	"testing"
)

// translation is a small file, with "; " for line ends, and texts that the new file and the notes
// have. With a ! before it a text must not be there.
type translation struct {
	name, text string
	want       []string
}

func (c translation) run(t *testing.T, file, head, tail string) {
	t.Run(c.name, func(t *testing.T) {
		out, notes, _ := translated(t, parseSource(t, file, strings.ReplaceAll(head+c.text+tail, "; ", "\n")+"\n"))
		checked(t, out)
		for _, w := range c.want {
			if w == "!warning" && strings.Contains(notes, ": danger: ") {
				t.Errorf("want no danger in\n%s%s", out, notes)
			}
			if text, not := strings.CutPrefix(w, "!"); strings.Contains(out+notes, text) == not {
				t.Errorf("want %q in\n%s%s", w, out, notes)
			}
		}
	})
}

// What changes who is served, or by whom, is in the new file or is a warning, also where it is
// only a part of a line.
func TestNoSilentLossOfHaproxy(t *testing.T) {
	const checked = "listen c; bind :81; server b 10.0.0.2:80 check; "
	for _, c := range []translation{
		{"queue", "mode tcp; server b 10.0.0.2:80 maxconn 9; timeout queue 7s; maxconn 300", []string{"queue 150\n", "queue_timeout 7\n", "!warning"}},
		{"queue as long as a connect", "server b 10.0.0.2:80 maxconn 9; timeout connect 4s", []string{"queue_timeout 4\n"}},
		{"accept ends one stage", "tcp-request connection accept if { src 10.0.0.0/8 }; http-request deny if { src 10.1.0.0/16 }", []string{"deny 10.1.0.0/16", "!permit 10.0.0.0/8", "!warning"}},
		{"two stages refuse", "http-request deny unless { src 10.0.0.0/8 }; tcp-request connection reject if { src 10.1.0.0/16 }", []string{"deny 10.1.0.0/16\nacl web permit 10.0.0.0/8", "!warning"}},
		{"two stages permit", "tcp-request connection reject unless { src 10.0.0.0/8 }; http-request deny unless { src 10.1.0.0/16 }", []string{"permit 10.1.0.0/16", "!permit 10.0.0.0/8", "!warning"}},
		{"exception of a refusal", "http-request allow if { path /open }; http-request deny", []string{"route *=/open web-2\nroute * respond 403\n", "!warning"}},
		{"absolute URL", "http-request deny if { url_beg http: https: }", []string{"UNRESOLVED (access) haproxy.cfg:6: http-request deny"}},
		{"no path", "http-request deny unless { path_beg / }", []string{"UNRESOLVED (access) haproxy.cfg:6: http-request deny"}},
		{"no name", "http-request allow if { hdr_reg(host) .* }; http-request deny", []string{"UNRESOLVED (access) haproxy.cfg:6: http-request allow"}},
		{"every path is refused", "http-request deny if { path_beg / }", []string{"!UNRESOLVED (access)"}},
		{"the client from a header", "http-request set-src hdr_ip(X-Forwarded-For)", []string{"client_from"}},
		{"rates", "tcp-request connection reject if { src_conn_rate gt 9 }", []string{"client_rate"}},
		{"TLS 1.3 alone", "bind :443 ssl crt a.pem; global; ssl-default-bind-options no-tlsv12", []string{"ssl_option no_tlsv1.2"}},
		{"TLS 1.2 for one port", "bind :443 ssl crt a.pem ssl-min-ver TLSv1.2; global; ssl-default-bind-options ssl-min-ver TLSv1.3", []string{"!ssl_option", "!warning"}},
		{"IPv6 alone", "bind :::81 v6only", []string{"danger: v6only"}},
		{"IPv6 by its prefix", "bind ipv6@:81,tcp6@*:82", []string{"listen :::81\n", "listen :::82\n", "!warning"}},
		{"IPv6 alone by its prefix", "bind ipv6@:81 v6only", []string{"danger: v6only"}},
		{"both families", "bind :::80 v6only", []string{"listen :::80", "!warning"}},
		{"one address beside all", "listen own; bind 10.0.0.9:80; http-request deny; server b 10.0.0.2:80", []string{"UNRESOLVED (access) haproxy.cfg:7: bind 10.0.0.9:80"}},
		{"IPv4 beside both families", "bind :::81; listen own; bind :81; server b 10.0.0.2:80", []string{"UNRESOLVED (access) haproxy.cfg:8: bind *:81"}},
		{"all addresses beside one", "bind 10.0.0.9:81; listen own; bind :81; server b 10.0.0.2:80", []string{"danger: bind *:81", "!UNRESOLVED (access)"}},
		{"both families beside IPv4", "listen own; bind :::80; server b 10.0.0.2:80", []string{"danger: bind :::80", "!UNRESOLVED (access)"}},
		{"families differ", "bind :443 ssl crt a.pem; bind :::443 ssl crt a.pem verify required ca-file b.pem", []string{"danger: bind :::443"}},
		{"check at a port", checked + "option httpchk; http-check connect port 8443 ssl", []string{"health https ", "health_port 8443", "!warning"}},
		{"check at two ports", checked + "option tcp-check; tcp-check connect port 110; tcp-check connect port 143", []string{"health_port 110", "danger: tcp-check connect"}},
		{"check with a header", checked + "option httpchk; http-check send uri /x hdr Authorization y", []string{"danger: http-check send"}},
		{"check with an old header", checked + `option httpchk GET / HTTP/1.1\r\nHost:\ a\r\nAuthorization:\ y`, []string{"health_host a\n", "danger: option httpchk"}},
		{"status and text", checked + "option httpchk GET /; http-check expect string ok; http-check expect status 200", []string{"health http / 200 body ok", "!warning"}},
		{"two texts", checked + "option httpchk GET /; http-check expect string a; http-check expect string b", []string{"danger: http-check expect"}},
		{"two paces", checked + "server c 10.0.0.3:80 check fall 9", []string{"warning: inter, rise, fall"}},
		{"client's address", "server b 10.0.0.2:80 source 0.0.0.0 usesrc clientip", []string{"transparent\n"}},
		{"another address", "source 0.0.0.0 usesrc 10.9.9.9", []string{"!transparent\n", "warning: usesrc"}},
		{"a source for one server", "server b 10.0.0.2:80 source 10.9.9.9", []string{"warning: source"}},
		{"TLS 1.0", "bind :443 ssl crt a.pem ssl-min-ver TLSv1.0", []string{"warning: ssl-min-ver"}},
		{"chains in a directory", "global; issuers-chain-path /etc/chains", []string{"danger: issuers-chain-path"}},
		{"invalid requests", "option accept-invalid-http-request", []string{"warning: option accept-invalid"}},
		{"FastCGI", "server b 10.0.0.2:9000 proto fcgi", []string{"danger: proto"}},
		{"log elsewhere", "log 10.0.0.9:514 local0; log /dev/log local0", []string{"warning: log 10.0.0.9:514", "access_log syslog\n", "`access_log syslog udp://HOST:PORT`"}},
		{"log level", "log /dev/log local0 warning", []string{"the facility and the level are left out"}},
		{"tunnel", "timeout client 60s; timeout tunnel 1h", []string{"idle_timeout 3600\n", "ordinary HTTP connections too"}},
		{"kept connections", "timeout http-keep-alive 2s; option httpclose", []string{"stay open between requests"}},
		{"log here", "log 127.0.0.1:514 local0", []string{"access_log syslog", "!warning", "!udp://"}},
		{"the only backend", "frontend f; bind :81; use_backend web if { src 10.0.0.0/8 }", []string{"acl f permit 10.0.0.0/8\n", "listen 81\nclient_acl f\n"}},
		{"listen with a backend", "default_backend other; backend other; server o 10.0.0.7:80", []string{"server o 10.0.0.7:80", "! 10.0.0.1:"}},
		{"disabled backend", "frontend f; bind :81; default_backend b; backend b; disabled; server o 10.0.0.7:80", []string{"! 10.0.0.7:"}},
		{"TCP without a server", "frontend f; mode tcp; bind :81", []string{"listen 81\nclient_acl f\n", "all clients are refused"}},
		{"exporter", "frontend f; bind :8404; http-request use-service prometheus-exporter", []string{"warning", "`metrics PORT`"}},
		{"line for each request", "log 127.0.0.1 local0; option httplog", []string{"http_log\n", "!warning"}},
		{"no requests to log", "mode tcp; log 127.0.0.1 local0; option httplog", []string{"!warning"}},
		{"temporary redirect", "redirect scheme https code 302", []string{"warning: redirect: `redirect https` answers 301"}},
		{"redirect without a code", "redirect scheme https", []string{"warning: redirect: `redirect https` answers 301"}},
		{"letters behind the unit", "timeout client 15min; timeout connect 3000msec", []string{"idle_timeout 900\n", "timeout 3\n", "!: error"}},
		{"crypto policy", "bind :443 ssl crt a.pem; global; ssl-default-bind-ciphers PROFILE=SYSTEM", []string{"!ssl_ciphers", "note: PROFILE=SYSTEM"}},
		{"old ciphers alone", "bind :443 ssl crt a.pem ciphers AES256-SHA:RC4", []string{"!ssl_ciphers", "warning: ciphers"}},
		{"directory of certificates", "bind :443 ssl crt testdata", []string{"ssl_certificate testdata\n", "!warning"}},
		{"weight 0 of all", "listen idle; bind :81; server o 10.0.0.7:80 weight 0", []string{"server o 10.0.0.7:80 state drain"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}

func TestNoSilentLossOfKeepalived(t *testing.T) {
	const server = "real_server 10.0.0.1 80 {; "
	for _, c := range []translation{
		{"name of the service", "virtualhost a.example; " + server + "HTTP_GET {; }; }", []string{"health_host a.example"}},
		{"name of the server", server + "virtualhost a.example; HTTP_GET {; }; }", []string{"health_host a.example"}},
		{"retries", "delay_loop 2; " + server + "TCP_CHECK {; retry 4; }; }", []string{"health_fast_interval 1\n", "health_fall 5\n"}},
		{"slow retries", "delay_loop 2; delay_before_retry 5; " + server + "TCP_CHECK {; }; }", []string{"health_fast_interval 5\n", "health_fall 2\n"}},
		{"weights without effect", "lb_algo rr; " + server + "weight 3; }; real_server 10.0.0.2 80 {; }", []string{"!weight"}},
		{"timeout of the service", "connect_timeout 8; " + server + "TCP_CHECK {; }; }", []string{"health_timeout 8"}},
		{"pattern", server + "HTTP_GET {; url {; regex ok; }; }; }", []string{"danger: regex"}},
		{"another machine", server + "TCP_CHECK {; connect_ip 10.0.0.9; }; }", []string{"danger: connect_ip"}},
		{"word of another check", server + "TCP_CHECK {; path /; name a; status_code 200; }; }", []string{"health tcp\n", "warning: path"}},
		{"defaults of keepalived", server + "HTTP_GET {; }; }", []string{"health http / 200-299\nhealth_interval 60\nhealth_fast_interval 3\nhealth_timeout 5\nhealth_rise 1\nhealth_fall 2\n"}},
		{"unchecked server", server + "HTTP_GET {; }; }; real_server 10.0.0.2 80 {; }", []string{"danger: server without a check"}},
		{"no persistence", "lb_algo rr; persistence_timeout 0; " + server + "}", []string{"sticky off\n", "!tracking"}},
		{"down until checked", "alpha; " + server + "}", []string{"warning: alpha"}},
		{"failover", "lb_algo fo; " + server + "}", []string{"danger: lb_algo fo"}},
		{"maglev", "lb_algo mh; " + server + "}", []string{"hash machine", "!sticky off"}},
		{"script", "}; vrrp_instance a {; virtual_ipaddress {; 10.0.0.9; }; track_script {; vpn; }; }; vrrp_script vpn {; script \"pidof openvpn\"", []string{"pidof openvpn\n"}},
		{"mail", "}; global_defs {; notification_email {; root; }", []string{"warning: notification_email"}},
		{
			"group with itself", "}; virtual_server_group g {; 10.0.0.1 80; 10.0.0.5 80; }; virtual_server group g {; " + server + "}; real_server 10.0.0.2 80 {; }",
			[]string{"!nothing that pen takes"},
		},
	} {
		c.run(t, "keepalived.conf", "virtual_server 10.0.0.10 80 {; ", "; }")
	}
}

func TestOnlyHarmlessWordsPassWithoutAWarning(t *testing.T) {
	const suites = "ssl-default-bind-ciphersuites TLS_AES_256_GCM_SHA384"
	for _, c := range []translation{
		{"socket in a chroot", "chroot /jail", []string{"server a /jail/run/a.sock", "!warning"}},
		{"socket without a chroot", "daemon", []string{"server a /run/a.sock", "!warning"}},
		{"tuning of speed", "tune.maxaccept 10", []string{"!warning"}},
		{"tuning of limits", "tune.bufsize 131072", []string{"warning: tune.bufsize"}},
		{"one suite", suites, []string{"warning: ssl-default-bind-ciphersuites"}},
		{"all suites", suites + ":TLS_AES_128_GCM_SHA256:TLS_CHACHA20_POLY1305_SHA256", []string{"!warning"}},
		{"same time for the head", "defaults; timeout http-request 1m", []string{"!warning"}},
		{"less time for the head", "defaults; timeout http-request 5s", []string{"warning: timeout http-request"}},
		{"closed connections", "defaults; option httpclose", []string{"warning: option httpclose"}},
	} {
		c.run(t, "haproxy.cfg", "global; ", "; listen web; bind :80; server a /run/a.sock")
	}
}

func TestMistakeInDefaultsIsReportedOnce(t *testing.T) {
	const text = "defaults\ntimeout client 15x\nlisten a\nbind :80\nserver s 10.0.0.1:80\nlisten b\nbind :81\nserver s 10.0.0.1:80\n"
	if _, notes, _ := translated(t, parseSource(t, "haproxy.cfg", text)); strings.Count(notes, "error:") != 1 {
		t.Errorf("want one error in\n%s", notes)
	}
}

func TestNotesGiveTheTrueReason(t *testing.T) {
	for _, c := range []translation{
		{"MySQL", "server b 10.0.0.2:3306 check", []string{"health mysql\n", "note: check of port 3306"}},
		{"variable in a dropped line", `server b 10.0.0.2:80; log-format "${HAPROXY_HTTP_LOG_FMT} %ci"`, []string{"!UNRESOLVED (access)"}},
		{"variable in a rule", `server b 10.0.0.2:80; http-request deny if { path "/$SECRET" }`, []string{"$SECRET: is not set"}},
		{"pattern of headers", "server b 10.0.0.2:80; http-request del-header ^x-b3-.* -m reg", []string{"UNRESOLVED (access)", "no pattern (-m reg)", "!conditions"}},
	} {
		c.run(t, "haproxy.cfg", "listen web; mode http; bind :80; ", "")
	}
}

func TestDirectReturnToANodeIsADanger(t *testing.T) {
	const head = "vrrp_instance a {; unicast_src_ip 10.0.0.11; unicast_peer {; 10.0.0.12; }; virtual_ipaddress {; 10.0.0.10/24; }; }; " +
		"virtual_server 10.0.0.10 80 {; real_server 10.0.0.21 80 {; }; "
	for _, c := range []translation{
		{"this node", "lb_kind DR; real_server 10.0.0.11 80 {; }", []string{"danger: real_server: with dsr_if"}},
		{"the other node", "lb_kind DR; real_server 10.0.0.12 80 {; }", []string{"danger: real_server: with dsr_if"}},
		{"local apology", "lb_kind DR; sorry_server 127.0.0.1 80", []string{"danger: sorry_server: with dsr_if"}},
		{"other machines", "lb_kind DR", []string{"!danger"}},
		{"relayed", "lb_kind NAT; real_server 10.0.0.12 8080 {; }", []string{"!danger"}},
	} {
		c.run(t, "keepalived.conf", head, "; }")
	}
}
