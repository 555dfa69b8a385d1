package config

import (
	"strings"
	"testing"

	"pen/state"
)

func TestStickyKeysAreWrittenAndReadBack(t *testing.T) {
	for text, want := range map[string]string{
		"sticky query room":                      "query room",
		"sticky header X-Tenant":                 "header X-Tenant",
		"sticky query room\nroundrobin":          "off",
		"sticky query room\ncookie a":            "cookie a",
		"sticky query room\nweighted_roundrobin": "off",
		"weighted_roundrobin\nsticky query room": "query room",
	} {
		p := plan(t, read(t, text))
		s := p.View.Service("").Settings
		equal(t, text, stickyOf(&s), want)
		if again := plan(t, read(t, write(t, p.View, Local{}))).View.Service("").Settings; again != s {
			t.Errorf("%q is read back as %+v, want %+v", text, again, s)
		}
	}
}

func TestStickyNeedsTheLevelOfKeysOnlyForKeys(t *testing.T) {
	for text, needs := range map[string]bool{"sticky off": false, "sticky address": false, "sticky cookie a": false, "sticky query a": true} {
		if got := state.RequiredLevel(plan(t, read(t, text)).Ops); got >= 9 != needs {
			t.Errorf("%s: got level %d", text, got)
		}
	}
}

func TestBadStickyKeys(t *testing.T) {
	for line, want := range map[string]string{
		"sticky query":            "the name of the parameter",
		"sticky header":           "the name of the header",
		"sticky query room=1":     "write only the name",
		"sticky query ?room":      "write only the name",
		"sticky header X-Tenant:": "not a valid header name",
		"sticky address room":     "takes a name",
	} {
		if _, err := ParseReader("test", strings.NewReader(line+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", line, err, want)
		}
	}
}

func TestFollowWarnsOfAnotherKey(t *testing.T) {
	for modes, warns := range map[[2]string]bool{
		{"query a", "query a"}: false, {"header A", "header a"}: false, {"address", "address"}: false,
		{"query a", "query A"}: true, {"query a", "header a"}: true, {"query a", "address"}: true, {"address", "query a"}: true,
	} {
		const server = "\nhttp\nserver a 10.0.1.1:80\n"
		all, _ := findingsOf(t, Checker{}, "listen 80\nfollow b\nsticky "+modes[0]+server+"service b\nlisten 81\nsticky "+modes[1]+server)
		if got := strings.Join(all, "\n"); strings.Contains(got, "has no effect on requests with a key") != warns {
			t.Errorf("%q: got %q", modes, got)
		}
	}
}

func TestAKeyNeedsHTTP(t *testing.T) {
	all, _ := findingsOf(t, Checker{}, "listen 80\nsticky query a\nserver a 10.0.1.1:80\n")
	if got := strings.Join(all, "\n"); !strings.Contains(got, "sticky has no effect without http") {
		t.Errorf("got %q, want a warning", got)
	}
}
