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

func TestARequestIsForTheNameOfItsHandshake(t *testing.T) {
	for _, c := range []struct {
		line, field, name string
		want              bool
	}{
		{"GET /", "A.test.:8443", "a.TEST", true},
		{"GET https://a.test/", "", "a.test", true},
		{"GET /", "10.0.0.1:443", "", true},
		{"GET /", "[::1]:443", "", true},
		{"GET /", "", "", true},

		{"GET /", "b.test", "a.test", false},
		{"GET /", "b.test", "", false},
		{"GET /", "", "a.test", false},
		{"GET /", "10.0.0.1", "a.test", false},
		{"GET https://b.test/", "", "a.test", false},
		{"CONNECT b.test:443", "a.test", "a.test", false},
		{"GET /", "a.test:].b.test", "a.test", false},
		{"GET /", "a.test", "a.test:443", false},
		{"GET /", "a.test", "a.te\u017ft", false}, // Unicode folds this letter to s
	} {
		head := c.line + " HTTP/1.1\r\n"
		if c.field != "" {
			head += "Host: " + c.field + "\r\n"
		}
		target := TargetOf([]byte(head + "\r\n"))
		if got := target.IsFor([]byte(c.name)); got != c.want {
			t.Errorf("%q after a handshake for %q: got %v, want %v", head, c.name, got, c.want)
		}
	}
}
