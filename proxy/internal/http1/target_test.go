package http1

import (
	"bufio"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

var targets = map[string]string{ // host, path, query, and where it is redirected to
	"GET /a/b?c=/d HTTP/1.1\r\nX: y\r\nhOST: \ta.test:80": "a.test /a/b ?c=/d 301 https://a.test/a/b?c=/d",
	"PUT /a#b HTTP/1.1\r\nHost: [::1]:8080":               "[::1] /a #b 308 https://[::1]/a#b",
	"GET http://a.test:81?x HTTP/1.0":                     "a.test / ?x 301 https://a.test/?x",
	"OPTIONS * HTTP/1.0":                                  "  ",
	"GET /?u=http://b.test/ HTTP/1.1\r\nHost: a.test":     "a.test / ?u=http://b.test/ 301 https://a.test/?u=http://b.test/",
	"GET @b.test HTTP/1.1\r\nHost: a.test":                "a.test   301 https://a.test",
	"GET / HTTP/1.1\r\nHost: a.test@b.test":               "a.test@b.test / ",
	"GET / HTTP/1.0":                                      " / ",
}

func TestTargetsAndTheirRedirects(t *testing.T) {
	for head, want := range targets {
		target := TargetOf([]byte(head + "\r\n\r\n"))
		got := fmt.Sprintf("%s %s %s", target.Host, target.Path, target.Query)
		if r := RedirectToHTTPS(&target, 443); r != nil {
			got += fmt.Sprint(" ", r.Status, " ", r.Location)
		}
		if got != want {
			t.Errorf("%q: %q, want %q", head, got, want)
		}
	}
}

// Routes must not choose a service by a path that the server reads differently.
func TestATargetOutsideTheFourFormsIsMalformed(t *testing.T) {
	for line, want := range map[string]bool{
		"GET /a":                false,
		"GET HTTP://a.test/b":   false,
		"GET https://a.test":    false,
		"OPTIONS *":             false,
		"CONNECT a.test:443":    false,
		"GET *":                 true,
		"GET a.test:443":        true,
		"CONNECT /a":            true,
		"GET other://a.test/b":  true,
		"GET http:/a?://b/c":    true,
		"GET http://b@a.test/c": true,
	} {
		if got := TargetOf([]byte(line + " HTTP/1.1\r\n\r\n")).Malformed; got != want {
			t.Errorf("%s is malformed: got %t, want %t", line, got, want)
		}
	}
}

// Nothing that a client sends adds a field to its redirect, or leads to another host than it has
// named.
func FuzzRedirect(f *testing.F) {
	for head := range targets {
		f.Add([]byte(head + "\r\n\r\n"))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		var p RequestParser
		head, _, ev, _ := p.Next(nil, b)
		if ev != HeadRead {
			return
		}
		target := TargetOf(head)
		redirect := RedirectToHTTPS(&target, 8443)
		if redirect == nil {
			return
		}
		wire, _ := redirect.Wire(p.Request, false)
		r, err := http.ReadResponse(bufio.NewReader(strings.NewReader(wire)), nil)
		if err != nil || len(r.Header) != 3 {
			t.Fatalf("%q: %v", wire, err)
		}
		defer r.Body.Close()
		if to, err := r.Location(); err == nil && to.Host != string(target.Host)+":8443" {
			t.Errorf("%q leads to %s", b, to.Host)
		}
	})
}
