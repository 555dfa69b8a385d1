package route

import (
	"fmt"
	"net/url"
	"path"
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
		"x.y.eu.test/": "*.eu.test", "eu.test/": "*.test", "test/": "*", ".test/": "*.test", "/status": "*/status", "": "*",
		"a.test/api/a%2Fb//c/../d": "a.test/api", "a.test/100%": "a.test", strings.Repeat("a", 248) + ".test.": "*.test",
	} {
		host, path := state.SplitPattern(url)
		if got, ambiguous := table.Find([]byte(host), []byte(path)); got.Service != want || ambiguous != nil {
			t.Errorf("%s takes %v, ambiguous %v; want %q", url, got, ambiguous, want)
		}
	}
}

func TestLongNameGetsPastNoWildcard(t *testing.T) {
	host := []byte(strings.Repeat("a", 249) + ".test")
	for pattern, refused := range map[string]bool{"a*": true, "*.test": true, "a.test": false} {
		table := New(state.Routes{pattern: {To: "closed"}, "*": {To: "open"}})
		if got, err := table.Find(host, nil); (err != nil) != refused || got.Service != "open" {
			t.Errorf("route %s: got %v, %v; want an error: %v", pattern, got, err, refused)
		}
	}
}

func TestListOfNamesGetsPastNoRoute(t *testing.T) {
	for pattern, refused := range map[string]bool{"a*": true, "*.test": true, "a.test": true, "*/admin": false} {
		table := New(state.Routes{pattern: {To: "closed"}, "*": {To: "open"}})
		if _, err := table.Find([]byte("x,a.test,y"), nil); (err != nil) != refused {
			t.Errorf("route %s: got %v; want an error: %v", pattern, err, refused)
		}
	}
}

func TestPartialNames(t *testing.T) {
	routes := state.Routes{}
	for pattern := range strings.FieldsSeq("* shop *shop* shop* *shop static* *.test *.long.test img*.test/a ab*ba x*y*y") {
		routes[pattern] = state.Route{To: pattern}
	}
	table := New(routes)
	for url, want := range map[string]string{
		"shop": "shop", "SHOPS.": "shop*", "a.shop": "*shop", "a.shop.b": "*shop*", "shop.shop": "*shop", "sho.p": "*", "": "*",
		"shop.test": "*.test", "static": "static*", "static.test": "static*", "static.long.test": "*.long.test",
		"img1.test/a": "img*.test/a", "img1.test/b": "*.test", "aba": "*", "abba": "ab*ba", "xy": "*", "xyy": "x*y*y",
	} {
		host, path := state.SplitPattern(url)
		if got, ambiguous := table.Find([]byte(host), []byte(path)); got.Service != want || ambiguous != nil {
			t.Errorf("%s takes %v, ambiguous %v; want %q", url, got, ambiguous, want)
		}
	}
	if got, ambiguous := table.Find([]byte("img.test"), []byte("/b/../a")); ambiguous == nil {
		t.Errorf("/b/../a takes %v, want it to be ambiguous", got)
	}
}

func TestExactPathsAndWildcards(t *testing.T) {
	routes := state.Routes{}
	for pattern := range strings.FieldsSeq("* *=/ *=/api */api */api* */api/*.php */*.php */*.inc.php */dir/* */ab*ba *=/up/ a.test") {
		routes[pattern] = state.Route{To: pattern, Strip: true}
	}
	table := New(routes)
	for url, want := range map[string]struct {
		service string
		strip   int
	}{
		"": {"*", 0}, "/": {"*=/", 0}, "/api": {"*=/api", 4}, "/api/": {"*/api", 4}, "/apiary/x": {"*/api*", 0}, "/api../x": {"*/api*", 0},
		"/api/a/b.php": {"*/api/*.php", 4}, "/api.php": {"*/api*", 0}, "/a/.php": {"*/*.php", 0}, "/a.inc.php": {"*/*.inc.php", 0},
		"/a.php/b": {"*", 0}, "/dir": {"*", 0}, "/dir/": {"*/dir/*", 4}, "/aba": {"*", 0}, "/abba": {"*/ab*ba", 0},
		"/up": {"*", 0}, "/up/": {"*=/up/", 3}, "a.test/api": {"a.test", 0}, "/a%20b.php": {"*/*.php", 0},
	} {
		host, path := state.SplitPattern(url)
		if got, ambiguous := table.Find([]byte(host), []byte(path)); got != (Match{Service: want.service, Strip: want.strip}) || ambiguous != nil {
			t.Errorf("%s takes %v, ambiguous %v; want %v", url, got, ambiguous, want)
		}
	}
	for path := range strings.FieldsSeq(`// //host /x/.. /up/. /up%2f /up// /a.ph%70 /a%2ephp /%61piary /apiary/../x /api/../a.php /api/../api/a.php /dir\x`) {
		if got, ambiguous := table.Find(nil, []byte(path)); ambiguous == nil {
			t.Errorf("%s takes %v, want it to be ambiguous", path, got)
		}
	}
}

func TestPathsWithTwoReadings(t *testing.T) {
	for path := range strings.FieldsSeq("//api /./api /x/../api /api/../x /%61pi /api%2Fx /api/%2e%2E/x /%zz/../%61pi /%61pi/../x " +
		`/x%2fy/../api /x%2fy/%2e%2e/api /x\..\api /x%5c..%5capi /x\y/../api /api\x /x//../../api /api/x//../.. /x%2fy/../z/..%2fapi ` +
		`/%2561pi //host/api /\host/api /api/%2e%2e/%61pi`) {
		if got, ambiguous := table.Find([]byte("a.test"), []byte(path)); ambiguous == nil {
			t.Errorf("%s takes %v, want it to be ambiguous", path, got)
		}
	}
}

func TestStripNeverClimbs(t *testing.T) {
	table := New(state.Routes{"*/a": {To: "app", Strip: true}})
	for path, want := range map[string]bool{
		"/a/../a/x": true, "/a/%2e%2e/a": true, `/a/..\a`: true, "/a/x/..%2f../a": true, "/a//../a": true, "/a/x%2fy/../../a": true,
		"/a/x/../y": false, "/a/..x/.y": false, "/a/x%2fy//z": false, "/b/../c": false,
	} {
		if _, ambiguous := table.Find(nil, []byte(path)); (ambiguous != nil) != want {
			t.Errorf("%s: ambiguous is %v, want %v", path, ambiguous, want)
		}
	}
}

func TestReadingsAreBounded(t *testing.T) {
	for path, want := range map[string]bool{
		"/api/fetch/https%3A%2F%2Fb%2Etest%2Fa%2520b%5Cc": false, "/api//" + strings.Repeat("a%20", 16000): false,
		"/api/%" + strings.Repeat("25", 100): true, "/api/%2525252525" + strings.Repeat("a", 60000): true,
	} {
		if _, ambiguous := table.Find([]byte("a.test"), []byte(path)); (ambiguous != nil) != want {
			t.Errorf("%.60s: ambiguous is %v, want %v", path, ambiguous, want)
		}
	}
}

// A path that is let through has the same route for the standard library.
func FuzzReadings(f *testing.F) {
	f.Add("api/x/../%2e/a%2fb")
	f.Add("x%2fy/../api")
	f.Fuzz(func(t *testing.T, text string) {
		host := []byte("a.test")
		want, ambiguous := table.Find(host, []byte("/"+text))
		u, err := url.ParseRequestURI("/" + text)
		if ambiguous != nil || err != nil || strings.Contains(text, "?") {
			return
		}
		for _, reading := range []string{u.Path, path.Clean(u.Path), path.Clean("/" + text), path.Clean(strings.ReplaceAll(u.Path, `\`, "/"))} {
			if got := table.find(host, []byte(reading)); got != want {
				t.Errorf("%q takes %v, but as %q it takes %v", "/"+text, want, reading, got)
			}
		}
	})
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
	f.Add("*=/a/")
	f.Add("a*.b*/c")
	f.Add("a.test/.*.php")
	f.Fuzz(func(t *testing.T, text string) {
		host, path := state.SplitPattern(strings.ReplaceAll(text, "*", "x"))
		path = strings.TrimPrefix(path, "=")
		table.Find([]byte(host), []byte(path))
		pattern, err := state.ParsePattern(text)
		if err != nil {
			return
		}
		if got, ambiguous := New(state.Routes{pattern: {To: "it"}}).Find([]byte(host), []byte(path)); got.Service != "it" || ambiguous != nil {
			t.Errorf("%q does not match %q", pattern, host+path)
		}
	})
}

var stripping = New(state.Routes{
	"*/app": {To: "app", Strip: true}, "*/app/admin": {To: "closed"}, "*/admin": {To: "closed"},
	"*/api": {To: "api"}, "*/@corp": {To: "npm"}, "*/~ann": {To: "ann"}, "*=/": {To: "home"},
})

func TestStrippedPathIsJudged(t *testing.T) {
	for path, want := range map[string]string{
		"/app//x/admin": `path "/app//x/admin" is for service app with strip, but a server may read it as "/app/admin", which is for service closed`,
		`/app/\x/admin`: "closed", "/app/%2fx/admin": "closed", "/app/.//x/admin": "closed", "/app//api/v1": "<nil>",
	} {
		if _, err := stripping.Find(nil, []byte(path)); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %s", path, err, want)
		}
	}
}

func TestRespell(t *testing.T) {
	for path, want := range map[string]string{
		"//docs/api/x": "/docs/api/x", "//api/%61%2f//b": "/api/%61%2f//b", "//login": "/login", "//admin": "/admin",
		"/%7Eann/a%20%3f%3b%2f": "/~ann/a%20%3f%3b%2f", "/@corp%2fa%2fb": "/@corp/a%2fb", "/%40corp%2Fa": "/@corp/a",
		"//app//x/admin": "", "/x%2fy/../admin": "", "/%2561dmin": "", `/\x/admin`: "", "/%2fx/admin": "",
	} {
		if got := stripping.Respell(nil, []byte(path)); got != want {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// A server that resolves what it gets against a base URL never arrives at the closed path.
func FuzzClosedPathStaysClosed(f *testing.F) {
	f.Add("app//x/admin") // an authority appears only after the strip
	f.Add("/%61pp%2fx/admin")
	f.Fuzz(func(t *testing.T, text string) {
		sent := "/" + text
		m, err := stripping.Find(nil, []byte(sent))
		if err != nil {
			sent = stripping.Respell(nil, []byte(sent))
			m, _ = stripping.Find(nil, []byte(sent))
		}
		if sent == "" || m.Service == "closed" || strings.ContainsAny(text, "?#") {
			return
		}
		if u, err := new(url.URL).Parse(sent[m.Strip:]); err == nil && strings.HasPrefix(path.Clean(u.Path)+"/", "/admin/") {
			t.Errorf("%q reaches %v as %q", "/"+text, m, u.Path)
		}
	})
}
