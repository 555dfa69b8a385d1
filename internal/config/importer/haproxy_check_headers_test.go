package importer

import "testing"

func TestHeadersOfChecks(t *testing.T) {
	const send, old = "option httpchk; http-check send uri /up ", `option httpchk GET /up HTTP/1.1\r\n`
	lost := []string{"danger: ", "`health_header NAME VALUE`", "!\nhealth_header "}
	for _, c := range []translation{
		{"two", send + `hdr X-Forwarded-Proto https hdr User-Agent "a b"`, []string{"health_header X-Forwarded-Proto https\nhealth_header User-Agent a b\n", "!warning"}},
		{"a value like an option", send + "hdr A uri hdr B body", []string{"health http OPTIONS /up\n", "health_header B body\n", "!warning"}},
		{"close", send + "hdr Connection close", []string{"!health_header", "!warning"}},
		{"after the version", old + `Host:\ a.org:80\r\nA:\ b\ c\r\nD:e`, []string{"health_host a.org\nhealth_header A b c\nhealth_header D e\n", "!warning"}},
		{"another header that ends in Host", old + `X-Forwarded-Host:\ a.org`, []string{"health_header X-Forwarded-Host a.org\n", "!health_host", "!warning"}},
		{"a value with localhost", old + `Referer:\ http://localhost:8080/`, []string{"health_header Referer http://localhost:8080/\n", "!health_host"}},
		{"a name with an underscore", old + `X_Host:\ a.org\r\nHost:\ b.org`, []string{"health_host b.org\nhealth_header X_Host a.org\n"}},
		{"a bare line feed", old + `Host:\ a.org\nA:\ b`, []string{"health_host a.org\nhealth_header A b\n"}},
		{"twice", send + "hdr A b hdr a c", []string{"health_header A b\n", "!health_header a", "danger: "}},
		{"body after the version", old + `A:\ b\r\n\r\nc`, []string{"danger: "}},
		{"variable", send + "hdr A %[srv_name]", lost},
		{"login", send + "hdr Authorization y", lost},
		{"key", send + "hdr X-Api-Key y", lost},
		{"token", send + "hdr X_Health_Token y", lost},
		{"session", send + "hdr X-Session y", lost},
		{"a mangled line break", `option httpchk GET /up HTTP/1.1rnHost:a.org`, []string{"health_host a.org\n"}},
		{"cookie", old + `Cookie:\ s=1`, lost},
		{"upgrade", send + "hdr Connection upgrade hdr Upgrade websocket", lost},
		{"keep-alive", send + "hdr Connection keep-alive", lost},
		{"framing", send + "hdr Content-Length 0", lost},
		{"two spaces", send + `hdr A "b  c"`, lost},
		{"two requests", send + "hdr A b; http-check expect status 200; http-check send uri /other", lost},
	} {
		c.run(t, "haproxy.cfg", "listen w; bind :80; server a 10.0.0.1:80 check; ", "")
	}
}
