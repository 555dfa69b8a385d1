package forwardauth

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"

	"pen/proxy/internal/http1"
	"pen/state"
)

var gateway = New(state.Restriction{Kind: state.RestrictForward, URI: "/check?a", Headers: "Remote-User Authorization"})

func wire(text string) string { return strings.ReplaceAll(text, "|", "\r\n") }

func query(text string) string {
	head := []byte(wire(text))
	return string(gateway.AppendQuery(nil, &Request{head, http1.TargetOf(head), netip.MustParseAddr("fe80::1%eth0"), true, nil}))
}

func TestQuery(t *testing.T) {
	got := query("POST http://a:1/b?c HTTP/1.1|host: a:1|Cookie: d|Authorization: e|remote_user: x|X.Forwarded.Uri: x|X-Forwarded-Prefix: x|" +
		"X-Original-Url: x|X_Real_IP: x|Content-Length: 9|Transfer-Encoding: chunked|Expect: x|Connection: upgrade|Upgrade: x|If-Match: x||")
	want := wire("GET /check?a HTTP/1.1|host: a:1|Cookie: d|Authorization: e|X-Forwarded-Method: POST|X-Forwarded-Proto: https|" +
		"X-Forwarded-Host: a:1|X-Forwarded-Uri: /b?c|X-Forwarded-For: fe80::1|X-Real-IP: fe80::1||")
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, host := range []string{"", "Host:|", "Host: a/open?|", "Host: a,b|", "Host: a@b|"} {
		if got := query("GET / HTTP/1.0|" + host + "|"); got != "" {
			t.Errorf("%q: got %q, want no query", host, got)
		}
	}
}

// judged reads an answer in pieces of that size, and then its end.
func judged(text string, size int) string {
	var a Answer
	a.Reset(gateway)
	a.Read([]byte(wire("HTTP/1.1 204|Remote-User: earlier|Set-Cookie: earlier||")))
	a.Reset(gateway)
	for piece := range slices.Chunk([]byte(text), size) {
		if a.Read(piece) != nil {
			return "error"
		}
	}
	switch v, err := a.Verdict(true); {
	case err != nil:
		return "error"
	case v.Admits:
		return fmt.Sprintf("admits %s,%s,%s", v.User, v.Identity, v.Cookies)
	default:
		return fmt.Sprintf("%d %s,%s,%s", v.Refusal.Status, v.Refusal.ContentType, v.Refusal.Fields, v.Refusal.Body)
	}
}

var answers = [][2]string{
	{"HTTP/1.1 204|remote-user: ann|Remote_User: x|Other: x|Set-Cookie: a|Set-Cookie: b||", "admits ann,remote-user: ann|,Set-Cookie: a|Set-Cookie: b|"},
	{"HTTP/1.1 103|Remote-User: x||HTTP/1.0 200||ok", "admits ,,"},
	{"HTTP/1.1 204|Remote-User:|Authorization:||", "admits ,,"},
	{"HTTP/1.1 302|Location: /a|Content-Type: b|Connection: close|Transfer-Encoding: chunked||2|no|0||", "302 b,Location: /a|,no"},
	{"HTTP/1.1 401|Content-Length: 0||HTTP/1.1 204||", "401 ,,"},
	{"HTTP/1.1 200|Content-Length: 3||ok", "error"},
	{"HTTP/1.1 204|Remote-User: a\rb||", "error"},
	{"HTTP/1.1 200|", "error"},
	{"HTTP/1.1 100||", "error"},
	{"HTTP/1.1 101||", "error"},
	{"200 OK||", "error"},
	{"", "error"},
}

func TestVerdict(t *testing.T) {
	for _, c := range append(answers, [2]string{"HTTP/1.1 200||" + strings.Repeat("x", maxAnswer), "error"}) {
		if got, want := judged(wire(c[0]), 1000), wire(c[1]); got != want {
			t.Errorf("%.80q: got %q, want %q", c[0], got, want)
		}
	}
}

func FuzzAnswer(f *testing.F) {
	for _, c := range answers {
		f.Add(wire(c[0]))
	}
	success := regexp.MustCompile(`(?m)^HTTP/1\.. 2\d\d`)
	f.Fuzz(func(t *testing.T, text string) {
		whole := judged(text, len(text)+1)
		if pieces := judged(text, 1); pieces != whole {
			t.Errorf("got %q at once, and %q in pieces", whole, pieces)
		}
		if strings.HasPrefix(whole, "admits") && !success.MatchString(text) {
			t.Errorf("%q admits", text)
		}
	})
}
