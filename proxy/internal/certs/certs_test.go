package certs

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestFileNames(t *testing.T) {
	for host, want := range map[string]string{
		"":                              "",
		"www.Example.com":               "www.example.com _.example.com",
		"example.com":                   "example.com",
		"localhost":                     "localhost",
		"a_b.example.com":               "a_b.example.com _.example.com",
		"_.example.com":                 "",
		"../x":                          "",
		"..":                            "",
		".a":                            "",
		"a..b":                          "",
		"a.":                            "",
		"a/b":                           "",
		"-a.b":                          "",
		"a\x00b":                        "",
		"näme.example.com":              "",
		"10.0.0.1":                      "10.0.0.1 _.0.0.1",
		strings.Repeat("a", 64) + ".b":  "",
		strings.Repeat("a.", 126) + "a": strings.Repeat("a.", 126) + "a _." + strings.Repeat("a.", 125) + "a",
		strings.Repeat("a.", 127) + "a": "",
	} {
		if got := strings.Join(fileNames(host), " "); got != want {
			t.Errorf("%q: got %q, want %q", host, got, want)
		}
	}
}

func FuzzFileNames(f *testing.F) {
	for _, seed := range []string{"www.example.com", "../../etc/passwd", "_.a.b", "a/../b", "A.B.C", "\x00", "con", "a\\b"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, host string) {
		for _, name := range fileNames(host) {
			path := filepath.Join("/dir", name+".crt")
			if filepath.Dir(path) != "/dir" || filepath.Base(path) != name+".crt" || strings.ContainsAny(name, "/\\\x00 ") || name != strings.ToLower(name) {
				t.Errorf("%q leads to %s", host, path)
			}
		}
	})
}

func TestCacheHasABound(t *testing.T) {
	var c cache
	for i := range maxCachedCerts + 5 {
		c.put(string(rune('a'+i%26))+strings.Repeat("x", i/26), &watchedCert{})
		c.get("a")
	}
	if n := len(c.all()); n != maxCachedCerts || c.order.Len() != n {
		t.Errorf("%d, want %d", n, maxCachedCerts)
	}
	if c.get("a") == nil || c.get("b") != nil {
		t.Error("want the one used least recently to go first")
	}
}
