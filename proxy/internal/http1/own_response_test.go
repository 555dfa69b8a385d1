package http1

import (
	"strings"
	"testing"
)

func TestAClientKeepsItsConnectionAfterAnOwnResponseIfTheNextRequestCanBeFound(t *testing.T) {
	for request, want := range map[string]bool{
		"GET / HTTP/1.1||":                                        true,
		"PUT / HTTP/1.1|Content-Length: 9||half":                  true,
		"PUT / HTTP/1.1|Content-Length: 9999999||":                false,
		"PUT / HTTP/1.1|Content-Length: 9|Expect: 100-continue||": false,
		"PUT / HTTP/1.1|Transfer-Encoding: chunked||":             false,
		"GET / HTTP/1.1|Connection: close||":                      false,
		"GET / HTTP/1.0||":                                        false,
		"CONNECT a:1 HTTP/1.1||":                                  false,
		"bad||":                                                   false,
	} {
		d := newDriver(1000, false)
		d.client(crlfs(request))
		if got := d.CanSkip(); got != want {
			t.Errorf("%s: got %t, want %t", request, got, want)
		}
	}
}

func TestAnOwnResponseFollowsTheRulesOfTheRequestThatItAnswers(t *testing.T) {
	routed := Edits{Entry: rulesOf("response set Site routed")}
	unrouted := Edits{Entry: rulesOf("response set Site unrouted")}
	for requests, want := range map[string]string{
		aGet:             "Site: routed",
		upload + "x\r\n": "Site: routed",
		badLine:          "Site: unrouted",
		aGet + badLine:   "Site: unrouted",
	} {
		d := editing(routed, 1000)
		d.client(requests)
		d.edited(answer, "")
		d.client("")
		if got := d.EditOwn(crlfs("HTTP/1.1 400 ||"), &unrouted.LastingEdits); !strings.Contains(got, want) {
			t.Errorf("after %q: got %q, want %q in it", requests, got, want)
		}
	}
}
