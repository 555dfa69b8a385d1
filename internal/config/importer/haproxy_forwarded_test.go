package importer

import "testing"

func TestForwardedHeadersKeepTheirValues(t *testing.T) {
	const (
		set    = "http-request set-header X-Forwarded-"
		option = "option forwardfor; "
	)
	for _, c := range []translation{
		{"appended", option, []string{"http\nhttp_forwarded append\n", "!warning"}},
		{"added", "http-request add-header X-Forwarded-For %[src]", []string{"http_forwarded append\n", "!warning"}},
		{"replaced", option + set + "For %[src]", []string{"http_forwarded remove\n", "address twice"}},
		{"deleted first", option + "http-request del-header X-Forwarded-For", []string{"http_forwarded remove\n", "warning: X-Forwarded-For: `http_forwarded remove` replaces"}},
		{"replaced in the backend", option + "default_backend b; backend b; server s 10.0.0.2:80; " + set + "For %[src]", []string{"http_forwarded remove\n"}},
		{"replaced for some", option + set + "For %[src] unless { src 10.0.0.0/8 }", []string{"http_forwarded append\n", "warning: http-request set-header"}},
		{"copied", set + "For %[req.hdr(X-Forwarded-For)]", []string{"http_forwarded keep\n", "warning: http-request set-header"}},
		{"protocol added", "http-request add-header X-Forwarded-Proto http", []string{"warning: http-request add-header"}},
		{"not asked for", "", []string{"http\nhttp_forwarded off\n", "!warning"}},
		{"if-none in the frontend only", "option forwardfor if-none; default_backend b; backend b; server s 10.0.0.2:80; " + option, []string{"http_forwarded append\n", "!warning"}},
		{"one backend asks", "use_backend b if { path /b }; backend b; server s 10.0.0.2:80; " + option, []string{"9: warning: X-Forwarded-For: all routes"}},
		{"except", "option forwardfor except 127.0.0.0/8", []string{"warning: option forwardfor except"}},
		{"TLS ends in front", set + "Proto https", []string{"http_forwarded off\n", "header request set X-Forwarded-Proto https\n", "!warning"}},
		{"true protocol", set + "For %[src]; " + set + "Proto https if { ssl_fc }; " + set + "Proto http unless { ssl_fc }", []string{"http_forwarded remove\n", "!warning"}},
		{"protocol of TLS clients only", set + "For %[src]; " + set + "Proto https if { ssl_fc }", []string{"6: warning: X-Forwarded-For: `http_forwarded remove` replaces"}},
		{"protocol of plain clients only", "bind :443 ssl crt a.pem; " + set + "For %[src]; " + set + "Proto http unless { ssl_fc }", []string{"7: warning: X-Forwarded-For"}},
		{"TLS alone", "bind :443 ssl crt a.pem; redirect scheme https code 301 if !{ ssl_fc }; " + set + "For %[src]; " + set + "Proto https", []string{"!warning"}},
		{"the client's protocol is replaced", option + set + "Proto http", []string{"http_forwarded append\n", "header request set X-Forwarded-Proto http\n", "!warning"}},
		{
			"routes differ", "use_backend b if { path_beg /b/ }; " + option + "backend b; server s 10.0.0.2:80; " + set + "For %[src]",
			[]string{"all routes of a service have one `http_forwarded`"},
		},
	} {
		c.run(t, "haproxy.cfg", "defaults; mode http; listen web; bind :80; server a 10.0.0.1:80; ", "")
	}
}
