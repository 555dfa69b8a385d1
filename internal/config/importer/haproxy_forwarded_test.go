package importer

import "testing"

func TestForwardedHeadersKeepTheirValues(t *testing.T) {
	const (
		set    = "http-request set-header X-Forwarded-"
		option = "option forwardfor; "
	)
	for _, c := range []translation{
		{"appended", option, []string{"header request add X-Forwarded-For $client\n", "http_forwarded off\n", "!warning"}},
		{"added", "http-request add-header X-Forwarded-For %[src]", []string{"header request add X-Forwarded-For $client\n", "!warning"}},
		{"replaced", option + set + "For %[src]", []string{"header request set X-Forwarded-For $client\nheader request add X-Forwarded-For $client\n", "!warning"}},
		{"deleted first", option + "http-request del-header X-Forwarded-For", []string{"header request remove X-Forwarded-For\nheader request add X-Forwarded-For $client\n", "!warning"}},
		{"replaced in the backend", option + "default_backend b; backend b; server s 10.0.0.2:80; " + set + "For %[src]", []string{"header request set X-Forwarded-For $client\nheader request add X-Forwarded-For $client\n", "!warning"}},
		{"replaced for some", option + set + "For %[src] unless { src 10.0.0.0/8 }", []string{"header request remove X-Forwarded-For\nheader request add X-Forwarded-For $client\n", "warning: http-request set-header"}},
		{"copied", set + "For %[req.hdr(X-Forwarded-For)]", []string{"header request remove X-Forwarded-For\n", "warning: http-request set-header"}},
		{"protocol added", "http-request add-header X-Forwarded-Proto http", []string{"header request add X-Forwarded-Proto http\n", "!warning"}},
		{"not asked for", "", []string{"http\nhttp_forwarded off\n", "!warning"}},
		{"if-none in the frontend only", "option forwardfor if-none; default_backend b; backend b; server s 10.0.0.2:80; " + option, []string{"header request add X-Forwarded-For $client\n", "!warning"}},
		{"one backend asks", "use_backend b if { path /b }; backend b; server s 10.0.0.2:80; " + option, []string{"service b\nheader request add X-Forwarded-For $client\n", "!service web-2\nheader", "!warning"}},
		{"if-none", "option forwardfor if-none", []string{"http_forwarded keep\n", "!header", "!warning"}},
		{"another header", "option forwardfor header X-Real-IP", []string{"header request add X-Real-IP $client\n", "!X-Forwarded", "!warning"}},
		{"the backend names the header", "option forwardfor header X-Real-IP; default_backend b; backend b; server s 10.0.0.2:80; " + option, []string{"header request add X-Forwarded-For $client\n", "!X-Real-IP", "!warning"}},
		{"ignored in mode tcp", "frontend f; mode tcp; bind :81; " + option + "default_backend web", []string{"!X-Forwarded-For", "!warning"}},
		{"except", "option forwardfor except 127.0.0.0/8", []string{"warning: option forwardfor except"}},
		{"TLS ends in front", set + "Proto https", []string{"http_forwarded off\n", "header request set X-Forwarded-Proto https\n", "!warning"}},
		{"true protocol", set + "For %[src]; " + set + "Proto https if { ssl_fc }; " + set + "Proto http unless { ssl_fc }", []string{"header request set X-Forwarded-For $client\nheader request set X-Forwarded-Proto http\n", "!warning"}},
		{"protocol of TLS clients only", set + "For %[src]; " + set + "Proto https if { ssl_fc }", []string{"!X-Forwarded-Proto", "!warning"}},
		{"protocol of plain clients only", "bind :443 ssl crt a.pem; " + set + "For %[src]; " + set + "Proto http unless { ssl_fc }", []string{"header request set X-Forwarded-For $client\nheader request set X-Forwarded-Proto http\n", "a.pem\nheader request set X-Forwarded-For $client\nserver", "!warning"}},
		{"TLS alone", "bind :443 ssl crt a.pem; redirect scheme https code 301 if !{ ssl_fc }; " + set + "For %[src]; " + set + "Proto https", []string{"!warning"}},
		{"the client's protocol is replaced", option + set + "Proto http", []string{"header request set X-Forwarded-Proto http\nheader request add X-Forwarded-For $client\n", "!warning"}},
		{
			"routes differ", "use_backend b if { path_beg /b/ }; " + option + "backend b; server s 10.0.0.2:80; " + set + "For %[src]",
			[]string{"service b\nheader request set X-Forwarded-For $client\nheader request add X-Forwarded-For $client\n", "service web-2\nheader request add X-Forwarded-For $client\n", "!warning"},
		},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}
