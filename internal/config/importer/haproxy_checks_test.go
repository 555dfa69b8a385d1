package importer

import "testing"

func TestChecksAskWhatHaproxyAsked(t *testing.T) {
	const (
		a     = "listen l; bind :80; server a 10.0.0.1:80 check"
		redis = `; option tcp-check; tcp-check connect; tcp-check send PING\r\n; tcp-check expect string +PONG; tcp-check send info\ replication\r\n; `
	)
	for _, c := range []translation{
		{"statuses by expression", a + "; option httpchk GET /; http-check expect rstatus (2|3)[0-9][0-9]|401", []string{"health http / 200-399 401\n", "!warning"}},
		{"negated statuses", a + "; option httpchk GET /; http-check expect ! rstatus ^5; http-check expect !status 404", []string{"health http / 200-403 405-499\n", "!warning"}},
		{"text with any status", a + "; option httpchk GET /; http-check expect string up", []string{"health http / 200-599 body up\n", "!warning"}},
		{"a port for each server", a + " port 8008; server b 10.0.0.1:81 check port 8009", []string{":80 health_port 8008\n", ":81 health_port 8009\n", "!\nhealth_port", "!warning"}},
		{"HTTP spelled out", a + `; option tcp-check; tcp-check send GET\ /up\ HTTP/1.0\r\n; tcp-check send Host:\ a.org\r\n\r\n; tcp-check expect rstring (2..|3..)`, []string{"health http GET /up 200-399\n", "health_host a.org\n", "!danger"}},
		{"HTTP spelled out, with a text", a + `; option tcp-check; tcp-check send GET\ /\ HTTP/1.0\r\n\r\n; tcp-check expect string ready`, []string{"health http GET / 200-599 body ready\n", "!danger"}},
		{"all down", a, []string{"health tcp\n", "!health_all_down", "!warning"}},
		{"no check", "listen l; bind :80; server a 10.0.0.1:80 on-marked-down shutdown-sessions", []string{"!health", "!on_down reset"}},
		{"last option", a + "; option httpchk GET /x; option ssl-hello-chk", []string{"health tcp\n", "warning: option ssl-hello-chk", "!has expired"}},
		{"last option, the other way", a + "; option ssl-hello-chk; option httpchk GET /x", []string{"health http /x\n", "!warning"}},
		{"hello with stray rules", a + "; option ssl-hello-chk; tcp-check connect port 81 ssl; tcp-check expect string up", []string{"health tcp\n", "!health_port", "!danger"}},
		{"hello inside TLS", a + " check-ssl; option ssl-hello-chk", []string{"health tls\n", "warning: option ssl-hello-chk", "!danger"}},
		{"own option", "option httpchk GET /x; http-check expect status 204; " + a + "; option tcp-check", []string{"health tcp\n", "!warning"}},
		{"inherited rules", "option httpchk GET /x; http-check expect status 204; " + a, []string{"health http /x 204\n"}},
		{"own option without rules", "option httpchk GET /x; http-check expect status 204; " + a + "; option httpchk GET /y", []string{"health http /y\n"}},
		{"own rules", "option httpchk GET /x; http-check expect status 204; " + a + "; http-check expect status 200", []string{"health http /x 200\n", "!warning"}},
		{"defaults of haproxy", a, []string{"health_interval 2\nhealth_fast_interval 2\nhealth_timeout 2\nhealth_rise 2\nhealth_fall 3\n"}},
		{"faster while failing", a + " inter 4s fastinter 1s rise 1", []string{"health_fast_interval 1\n", "health_rise 1\nhealth_fall 3\n"}},
		{"a default that is spelled out", a + "; server b 10.0.0.2:80 check rise 2", []string{"!warning"}},
		{"inter is the timeout", a + " inter 5s", []string{"health_timeout 5\n"}},
		{"timeout of a connect", "timeout check 200ms; timeout connect 3s; " + a + " inter 5s", []string{"health_timeout 3\n"}},
		{"own timeout", "option httpchk; timeout check 7s; " + a + " inter 5s", []string{"health_timeout 7\n", "health_fall 3\n", "!warning"}},
		{"connections outlast an outage", a, []string{"!on_down_after", "!retries"}},
		{"default retries", a + "; balance source", []string{"retries 3\n"}},
		{"more retries", a + "; balance source; retries 5", []string{"retries 5\n"}},
		{"no retries", a + "; balance source; retries 0", []string{"!retries"}},
		{"connections end", a + " on-marked-down shutdown-sessions", []string{"on_down reset\n", "!warning"}},
		{"connections of some end", a + " on-marked-down shutdown-sessions; server b 10.0.0.2:80 check", []string{"warning: server: `on_down reset`"}},
		{"Redis primary", a + redis + `tcp-check expect string role:master; tcp-check send QUIT\r\n; tcp-check expect string +OK`, []string{"health redis primary\n", "!warning"}},
		{"Redis replica", a + redis + "tcp-check expect string role:slave", []string{`health tcp PING\r\n +PONG`, "danger: tcp-check"}},
		{
			"Redis login", a + `; tcp-check send AUTH\ anna\ sesame\r\n; tcp-check expect string +OK` + redis + "tcp-check expect string role:master",
			[]string{"health redis primary\n", "health_user anna\nhealth_password_file health.password\n", "warning: tcp-check send AUTH", "!sesame"},
		},
		{"no Redis", a + `; option tcp-check; tcp-check expect string +OK; tcp-check send QUIT\r\n`, []string{"health tcp\n", "danger: tcp-check"}},
		{"user", a + "; option pgsql-check user probe", []string{"health postgres\n", "health_user probe\n", "warning: option pgsql-check", "`health postgres primary`"}},
		{"user of MySQL", a + "; option mysql-check user probe", []string{"health mysql\n", "health_user probe\n", "warning: option mysql-check", "!primary"}},
		{"greeting of MySQL", a + "; option mysql-check", []string{"health mysql\n", "!warning"}},
		{"Redis without a password", a + "; option redis-check", []string{`health tcp PING\r\n +PONG`, "!warning"}},
		{"Redis with a password", a + `; tcp-check send AUTH\ sesame\r\n` + redis + "tcp-check expect string +OK", []string{"health redis\n", "!demands a password"}},
		{"LDAP", a + "; option ldap-check", []string{"health ldap\n", "warning: option ldap-check"}},
		{"MySQL", "listen l; bind :3306; server a 10.0.0.1 check", []string{"health mysql\n"}},
		{"beside MySQL", "listen l; bind :80; server a 10.0.0.1:3306 check port 4567", []string{"health tcp\n", "health_port 4567\n"}},
		{"MySQL beside", a + " port 3306", []string{"health mysql\n"}},
		{"localhost", a + "; option httpchk; http-check send meth GET uri /up ver HTTP/1.1 hdr Host localhost", []string{"health_host localhost\n", "!warning"}},
		{"name in the certificate", a + " check-ssl; option httpchk; http-check send hdr Host a.org", []string{"health https ", "danger: Host a.org"}},
		{"expiry at the clients' port", a + " check-ssl verify none", []string{"health tls\n", "!warning", "note: check over TLS: pen also takes a server out"}},
		{"expiry at another port", a + " port 8008 check-ssl verify none", []string{"health tls\n", "!check over TLS"}},
		{"verified at another port", a + " port 8008 check-ssl verify required", []string{"its server stays up"}},
		{"TLS alone", a + " check-ssl", []string{"health tls\n"}},
		{"no TLS at another port", a + " ssl verify none port 8008; option httpchk GET /", []string{"health http /\n"}},
		{"TLS before SMTP", a + " check-ssl; option smtpchk", []string{"danger: check-ssl"}},
		{"PROXY header", a + " send-proxy check-send-proxy", []string{"proxy_out v1\n", "!warning"}},
		{"PROXY header at another port", a + " send-proxy check-send-proxy port 9204", []string{"danger: check-send-proxy"}},
		{"unchecked server", a + " port 9201; server b 10.0.0.2:80", []string{"danger: server without a check"}},
		{"unchecked backup", a + " port 9201; server b 10.0.0.2:80 backup", []string{"emergency 10.0.0.2:80\n", "!warning"}},
		{"checked backup", "default-server check port 9201; " + a + "; server b 10.0.0.2:80; server c 10.0.0.3:80 backup", []string{"server c 10.0.0.3:80 backup\n", "!warning"}},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode tcp; ", "")
	}
}
