package route

import (
	"net/url"
	"path"
	"strings"
	"testing"

	"pen/state"
)

var withOptions = New(state.Routes{
	"*/*.php": {To: "closed", NoCase: true}, "*=/Key": {To: "key", NoCase: true},
	"*/doc": {To: "doc", NoCase: true, Strip: true}, "*/Doc": {To: "Doc"}, "*/DOC": {To: "DOC", NoCase: true, Strip: true},
	"*/v2": {To: "registry", Strip: true, Prefix: "/api/v2"}, "*": {To: "web"}, state.NonTLS: {To: "ssh"},
	"*/doc/own": {To: "closed"},
})

func TestNoCase(t *testing.T) {
	for path, want := range map[string]string{
		"/a.php": "closed", "/A.PhP": "closed", "/a.phps": "web", "/kEY": "key", "/key/": "web", "/\u212aey": "web",
		"/Doc/a": "Doc", "/doc/a": "DOC", "/dOc": "DOC", "/docs": "web", "/V2": "web",
		"/a.PH%50": "", "/x/../KEY": "", "//dOC": "", "/%44oc": "",
	} {
		got, ambiguous := withOptions.Find(nil, []byte(path))
		if ambiguous != nil {
			got.Service = ""
		}
		if got.Service != want {
			t.Errorf("%s takes %v, ambiguous %v; want %q", path, got, ambiguous, want)
		}
	}
}

func TestNoSpellingOfAStrippedPrefixAvoidsAMoreSpecificRoute(t *testing.T) {
	for _, c := range []struct{ pattern, path, want string }{
		{"*/a/b/admin", "/A/b/admin/x", "specific"},
		{"*/A/B/admin", "/a/b/admin", "specific"},
		{"w.test/a/b/admin", "/A/B/admin", "specific"},
		{"*.test/a/b/admin", "/A/B/admin", "specific"},
		{"w*/a/b/admin", "/A/B/admin", "specific"},
		{"w.test/a/b", "/A/B/x", "specific"},
		{"w.test/a", "/A/B/x", "specific"},
		{"w.test/*b/x", "/A/B/x", "specific"},
		{"*=/a/b", "/A/B", "specific"},
		{"*/a/b/*.env", "/A/B/x.env", "specific"},
		{"*/a/b/admin", "/A/B/%61dmin", "ambiguous"},
		{"*/a/b/admin", "/A/B/x/../admin", "ambiguous"},
		{"*/a/b/*.env", "/A/B/x.ENV", "wide"},
		{"*/a/b/admin", "/a/b/ADMIN", "wide"},
		{"*/a/b/admin", "/A/B/admins", "wide"},
		{"*/a/c/admin", "/A/B/admin", "wide"},
		{"other.test/a/b/admin", "/A/B/admin", "wide"},
		{"*/a", "/A/B", "wide"},
		{"*/A/b", "/A/B", "wide"},
		{"*/EXACT/admin", "/exact/admin", "wide"},
	} {
		table := New(state.Routes{
			"*/a/b": {To: "wide", NoCase: true, Strip: true}, "*/exact": {To: "wide", Strip: true}, c.pattern: {To: "specific"},
		})
		got, err := table.Find([]byte("w.test"), []byte(c.path))
		if err != nil {
			got.Service = "ambiguous"
		}
		if got.Service != c.want {
			t.Errorf("%s with route %s: got %s, want %s", c.path, c.pattern, got.Service, c.want)
		}
	}
}

func TestNoCaseAllocatesNothing(t *testing.T) {
	const long = "/a-prefix-of-more-than-thirty-two-bytes"
	table, path := New(state.Routes{"*" + long: {To: "a", NoCase: true}}), []byte(strings.ToUpper(long))
	if n := testing.AllocsPerRun(10, func() { table.Find(nil, path) }); n != 0 {
		t.Errorf("%v allocations, want 0", n)
	}
}

func TestNewPrefixIsNeverLeft(t *testing.T) {
	everything := New(state.Routes{"*": {To: "app", Strip: true, Prefix: "/app"}})
	for rest, want := range map[string]bool{
		"/../x": true, "/..;/x": true, "/%2e%2e%3b/x": true, "/.%252e/x": true, `/..\x`: true, "/..%20/x": true, "/a/../b": true,
		"": false, "/": false, "/a..b/.c": false, "/sha256:AB%2fc": false,
	} {
		for table, path := range map[*Table]string{withOptions: "/v2" + rest, everything: rest} {
			if _, err := table.Find(nil, []byte(path)); (err != nil) != want {
				t.Errorf("%s: got %v, want an error: %v", path, err, want)
			}
		}
	}
}

func TestNoNameTakesTheRouteWithoutTLS(t *testing.T) {
	if got, _ := withOptions.Find([]byte(state.NonTLS), nil); got.Service != "web" || withOptions.NonTLS() != "ssh" {
		t.Errorf("the name takes %v, and other clients %q; want web and ssh", got, withOptions.NonTLS())
	}
}

// No path that is let through is closed as the standard library reads it, or lies outside the new prefix.
func FuzzRouteOptions(f *testing.F) {
	f.Add("x/../a.PH%70")
	f.Add("v2/a/%2e%2e/../x")
	f.Add("dOC/own") // another spelling of a stripped prefix
	f.Fuzz(func(t *testing.T, text string) {
		sent := "/" + text
		m, ambiguous := withOptions.Find(nil, []byte(sent))
		u, err := url.ParseRequestURI(m.Prefix + sent[m.Strip:])
		if ambiguous != nil || err != nil || strings.Contains(text, "?") {
			return
		}
		closed := m.Service == "web" && strings.HasSuffix(strings.ToLower(u.Path), ".php") || m.Service == "DOC" && path.Clean(u.Path) == "/own"
		if closed || !strings.HasPrefix(path.Clean(u.Path)+"/", m.Prefix+"/") {
			t.Errorf("%q reaches %v as %q", sent, m, u.Path)
		}
	})
}
