package http1

import "testing"

func TestARequestNamesOneValidHost(t *testing.T) {
	const refused = "refused"
	for _, c := range []struct{ line, field, want string }{
		{"GET /", "a.test", "a.test"},
		{"GET /", "A_b-1.test.:8080", "A_b-1.test."},
		{"GET /", "a.test:", "a.test"},
		{"GET /", "AZ.az.09", "AZ.az.09"},
		{"GET /", "10.0.0.1:80", "10.0.0.1"},
		{"GET /", "[::1]:80", "[::1]"},
		{"GET /", "", ""},
		{"OPTIONS *", "a.test", "a.test"},
		{"GET http://a.test:81/", "", "a.test"},
		{"GET http://A.test:81/", "a.test:81", "A.test"},
		{"CONNECT a.test:443", "", "a.test"},
		{"CONNECT [::1]:443", "", "[::1]"},
		{"CONNECT A.test.:443", "a.test", "a.test"},

		{"GET /", "a.test:]", refused},
		{"GET /", "a.test:].b.test", refused},
		{"GET /", "a.test:http", refused},
		{"GET /", "a.test:80:80", refused},
		{"GET /", "x:80, a.test", refused},
		{"GET /", ":80", refused},
		{"GET /", ".", refused},
		{"GET /", ".a.test", refused},
		{"GET /", "a..test", refused},
		{"GET /", "a.test..", refused},
		{"GET /", "a%2etest", refused},
		{"GET /", "b@a.test", refused},
		{"GET /", "ä.test", refused},
		{"GET /", "/run/app.sock", refused},
		{"GET /", "::1", refused},
		{"GET /", "[::1", refused},
		{"GET /", "[::1]a", refused},
		{"GET /", "[a.test]", refused},
		{"GET /", "[fe80::1%eth0]", refused},
		{"GET http://a.test:]/", "", refused},
		{"GET http://a.test:81:80/", "a.test:81", refused},
		{"CONNECT a.test:]", "", refused},
		{"CONNECT a.test:443", "a.test:]", refused},
		{"CONNECT b.test:443", "a.test:443", refused},
		{"connect b.test:443", "a.test:443", refused},
	} {
		target := TargetOf([]byte(c.line + " HTTP/1.1\r\nHost: " + c.field + "\r\n\r\n"))
		got := refused
		if target.HasClearHost() {
			got = string(target.Host)
		}
		if got != c.want {
			t.Errorf("%s with Host %q: got %q, want %q", c.line, c.field, got, c.want)
		}
	}
}
