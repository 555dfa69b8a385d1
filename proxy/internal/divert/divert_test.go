package divert

import (
	"bufio"
	"net/http"
	"slices"
	"strings"
	"testing"

	"pen/proxy/internal/http1"
	"pen/state"
)

var lines = state.Diverts{
	{Header: "X-Canary"},
	{Methods: "PUT POST"},
	{Header: "Accept", Text: "activity+JSON"},
	{Methods: "POST DELETE"},
	{Header: "Accept", Text: "a b"},
}

// requests have a bar for each line end.
var requests = map[string]int{
	"GET / HTTP/1.1":                     None,
	"PUT / HTTP/1.1":                     1,
	"POST / HTTP/1.1":                    1,
	"DELETE / HTTP/1.1":                  3,
	"post / HTTP/1.1":                    1,
	"PUTS / HTTP/1.1":                    None,
	"GET /PUT HTTP/1.1":                  None,
	"GET / HTTP/1.1|x-canary:":           0,
	"GET / HTTP/1.1|X_Canary: 1":         None,
	"GET / HTTP/1.1|X-Canary-Not: 1":     None,
	"GET / HTTP/1.1|Via: X-Canary: 1":    None,
	"GET / HTTP/1.1|Accept: activity+js": None,
	"GET / HTTP/1.1|Via: activity+json":  None,

	"GET / HTTP/1.1|ACCEPT: Activity+json":                                2,
	"GET / HTTP/1.1|Accept: text/html|Accept: application/activity+json;": 2,
	"GET / HTTP/1.1|Accept: a|Accept: b":                                  None,
	"GET / HTTP/1.1|Accept: a b|Accept: activity+json":                    2,
	"GET / HTTP/1.1|Accept: activity+json|Accept: a b":                    2,
	"PUT / HTTP/1.1|Accept: activity+json":                                1,
	"DELETE / HTTP/1.1|Accept: activity+json":                             2,
	"PUT / HTTP/1.1|Accept: activity+json|X-Canary: 1":                    0,
}

func headOf(request string) []byte { return []byte(strings.ReplaceAll(request+"||", "|", "\r\n")) }

func TestTheFirstMatchingLineCounts(t *testing.T) {
	table := New(lines)
	for request, want := range requests {
		if got := table.First(headOf(request)); got != want {
			t.Errorf("%s: got line %d, want %d", request, got, want)
		}
	}
}

func TestABodyHasNoHeaders(t *testing.T) {
	if got := New(lines).First(headOf("GET / HTTP/1.1|Content-Length: 15||X-Canary: 1")); got != None {
		t.Errorf("got line %d, want none", got)
	}
}

// meets is the manual's rule, applied to a request as net/http reads it.
func meets(r *http.Request, c state.Condition) bool {
	if c.Methods != "" {
		return slices.Contains(strings.Fields(c.Methods), strings.ToUpper(r.Method))
	}
	lower := func(c rune) rune {
		if 'A' <= c && c <= 'Z' {
			return c + 'a' - 'A'
		}
		return c
	}
	return slices.ContainsFunc(r.Header.Values(c.Header), func(value string) bool {
		return strings.Contains(strings.Map(lower, value), strings.Map(lower, c.Text))
	})
}

func FuzzFirst(f *testing.F) {
	for request := range requests {
		f.Add(headOf(request))
	}
	table := New(lines)
	f.Fuzz(func(t *testing.T, sent []byte) {
		head, _, event, _ := new(http1.RequestParser).Next(nil, sent)
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(string(head))))
		if event != http1.HeadRead || err != nil {
			return
		}
		want := slices.IndexFunc(lines, func(d state.Divert) bool { return meets(r, d.Condition) })
		if got := table.First(head); got != want {
			t.Errorf("%q: got line %d, want %d", head, got, want)
		}
	})
}
