package route

import (
	"strings"
	"testing"

	"pen/state"
)

// Each route leads to a service that is called as its pattern.
var table = func() *Table {
	routes := state.Routes{}
	for pattern := range strings.FieldsSeq("a.test a.test/api a.test/api/v2 b.test/only *.test *.eu.test */status *") {
		routes[pattern] = state.Route{To: pattern}
	}
	return New(routes)
}()

func TestPrecedence(t *testing.T) {
	for url, want := range map[string]string{
		"a.test": "a.test", "A.Test./": "a.test", "a.test/api": "a.test/api", "a.test/api/": "a.test/api", "a.test/apiary": "a.test", "a.test/API": "a.test",
		"a.test/api/v2/x": "a.test/api/v2", "a.test/status": "a.test", "b.test/only": "b.test/only", "b.test/other": "*.test",
		"x.y.eu.test/": "*.eu.test", "eu.test/": "*.test", "test/": "*", ".test/": "*", "/status": "*/status", "": "*",
		"a.test/api/a%2Fb//c/../d": "a.test/api", "a.test/100%": "a.test", strings.Repeat("a", 300) + ".test": "*",
	} {
		host, path := state.SplitPattern(url)
		if got, ambiguous := table.Find([]byte(host), []byte(path)); got.Service != want || ambiguous {
			t.Errorf("%s takes %v, ambiguous %v; want %q", url, got, ambiguous, want)
		}
	}
}

func TestPathsWithTwoReadings(t *testing.T) {
	for path := range strings.FieldsSeq("//api /./api /x/../api /api/../x /%61pi /api%2Fx /api/%2e%2E/x /%zz/../%61pi /%61pi/../x") {
		if got, ambiguous := table.Find([]byte("a.test"), []byte(path)); !ambiguous {
			t.Errorf("%s takes %v, want it to be ambiguous", path, got)
		}
	}
}

func TestFindAllocatesNothing(t *testing.T) {
	host, path := []byte("A-name-of-more-than-32-bytes.shop.eu.test"), []byte("/a/b.html")
	if n := testing.AllocsPerRun(10, func() { table.Find(host, path) }); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

// Whatever is taken as a pattern matches itself.
func FuzzPatternsMatch(f *testing.F) {
	f.Add("*.Example.com./a/.b/")
	f.Add("a.test/%2e%2")
	f.Fuzz(func(t *testing.T, text string) {
		host, path := state.SplitPattern(strings.Replace(text, "*", "x", 1))
		table.Find([]byte(host), []byte(path))
		pattern, err := state.ParsePattern(text)
		if err != nil {
			return
		}
		if got, ambiguous := New(state.Routes{pattern: {To: "it"}}).Find([]byte(host), []byte(path)); got.Service != "it" || ambiguous {
			t.Errorf("%q does not match %q", pattern, host+path)
		}
	})
}
