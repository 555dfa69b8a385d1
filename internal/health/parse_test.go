package health

import (
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for _, text := range []string{
		"tcp", `tcp PING\r\n +PONG`, `tcp "" SSH-`, "tls", "http /", "http GET /health 200", "http HEAD /", `https POST /x 200-299 404 body all\x20is\x20well`, "udp a b", `udp \x00\r\n\t\\ b`,
		"smtp", "mysql", "postgres", "postgres primary", "redis", "dns shop.example", "dns shop.example.", "ldap", "exec /usr/local/bin/look", "none",
	} {
		c, err := ParseText(text)
		if err != nil || c.String() != text || c.None() != (text == "none") {
			t.Errorf("%s: got %v, %v", text, c, err)
		}
	}
	for text, want := range map[string]string{
		"":                               "a check is one of tcp, tls, http",
		"htttp /":                        `"htttp" is not a known check; checks: tcp, tls, http`,
		"tcp 80":                         `tcp: expected the text to send, or "" for none, and the text that the reply must contain (tcp [SEND EXPECT])`,
		"tcp a b c":                      `unexpected argument "c"`,
		`tcp a ""`:                       "EXPECT is empty",
		`tcp \q b`:                       "after a backslash",
		"http":                           "http: the path of the request is missing (http [METHOD] PATH [STATUS...] [body TEXT])",
		"http GET":                       "the path of the request is missing",
		"http health":                    `path "health" does not begin with /`,
		`http /a\x20b`:                   "write a space as %20",
		`http /a\x0d\x0aHost:`:           "write a space as %20",
		"http / 20":                      `"20" is neither a status from 200 to 599`,
		"http / 100":                     `"100" is neither`,
		"http / 299-200":                 `"299-200" is neither`,
		"http / ok":                      `"ok" is neither`,
		"http / body":                    "body without a text",
		"http / body all is well":        `unexpected argument "is"`,
		"http HEAD / body x":             "an answer to HEAD has no body",
		`http / body a\qb`:               `a\qb: after a backslash comes \, r, n, t or xNN: a space is \x20`,
		`http / body \x2`:                "after a backslash",
		`http / body \`:                  "after a backslash",
		"udp a":                          "expected the text to send and the text that the reply must contain",
		"postgres standby":               `unexpected argument "standby"`,
		"dns":                            "the name to ask for is missing",
		"dns a..b":                       `"a..b" is not a valid DNS name`,
		"dns .a":                         `".a" is not a valid DNS name`,
		"exec":                           "the program is missing",
		"exec look":                      `"look" is not the absolute path of a program`,
		"exec /bin/look --all":           `unexpected argument "--all"`,
		"dns " + strings.Repeat("a", 64): "is not a valid DNS name",
	} {
		if c, err := ParseText(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, %v, want %s", text, c, err, want)
		}
	}
}

func FuzzParse(f *testing.F) {
	for _, text := range []string{`http GET / 200-299 404 body a\x20b`, `udp \x00 \\`, `tcp "" \x00`, "dns a.", "postgres primary", "exec /a", "http / body"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		c, err := ParseText(text)
		if err != nil {
			return
		}
		again, err := ParseText(c.String())
		if err != nil || again.String() != c.String() {
			t.Errorf("%q: %q, %v", text, again, err)
		}
	})
}
