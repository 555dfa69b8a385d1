package self

import (
	"strings"
	"testing"
)

func TestHostNames(t *testing.T) {
	for _, c := range []struct{ name, hosts, resolvConf, want string }{
		{"lb1", "", "", "lb1"},
		{"lb1.example.test", "", "search other.test\n", "lb1.example.test lb1"},
		{"lb1", "127.0.1.1\tlb1.example.test lb1 # this one\n10.0.0.2 lb2.example.test lb2\n", "", "lb1 lb1.example.test"},
		{"lb1", "# 10.0.0.1 old.example.test lb1\n10.0.0.9 lb1.foreign.test\n", "", "lb1"},
		{"lb1", "", "nameserver 10.0.0.53\nsearch a.test b.test. ; c.test\n", "lb1 lb1.a.test lb1.b.test"},
	} {
		if got := strings.Join(hostNames(c.name, c.hosts, c.resolvConf), " "); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func FuzzHostNames(f *testing.F) {
	f.Add("127.0.1.1 lb1.example.test lb1\n", "domain example.test\nsearch .\n")
	f.Fuzz(func(t *testing.T, hosts, resolvConf string) {
		for _, name := range hostNames("lb1", hosts, resolvConf) {
			if name == "" || strings.ContainsAny(name, " \t\n#") {
				t.Errorf("name %q", name)
			}
		}
	})
}
