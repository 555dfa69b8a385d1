package config

import (
	"strings"
	"testing"
)

func TestDiscoverIsSavedAsItWasMeant(t *testing.T) {
	p := plan(t, read(t, "listen 80\ndiscover App.Test. prio 4 slots 2-3 weight 3 hard 2 max 1 family ipv6 port 81\ndiscover _a._tcp.test slots 0-1\ndiscover b slots 7-7\nno discover b\n"))
	var b strings.Builder
	if err := WriteBrief(&b, p.View, p.Local, keepIdle); err != nil {
		t.Fatal(err)
	}
	const want = "discover _a._tcp.test slots 0-1\ndiscover app.test. port 81 slots 2-3 family ipv6 max 1 hard 2 weight 3 prio 4\n"
	if !strings.HasSuffix(b.String(), want) {
		t.Errorf("got\n%swant it to end with\n%s", b.String(), want)
	}
}

func TestMistakesInDiscover(t *testing.T) {
	for text, want := range map[string]string{
		"a.test:80 port 80":            "port given twice",
		"a.test slots 9-3":             "a range of server numbers",
		"a.test slots 0-4096":          "up to 4095",
		"a.test slots 3":               "a range of server numbers",
		"a.test slot 0-3":              `unknown key "slot"`,
		"a.test slots 0-3 port":        "port without a value",
		"a.test slots 0-3 port 0":      "from 1 to 65535",
		"a.test slots 0-3 max -1":      "0 or more",
		"a.test slots 0-3 slots 4-5":   "slots given twice",
		"a.test slots 0-3 family v4":   "ipv4",
		"a.test/80 slots 0-3":          "letters, digits",
		"10.0.0.1 port 80 slots 0-3":   "is an address",
		"a.test slots 0-3 weight 1e99": "0 or more",
	} {
		if _, err := ParseReader("pen.conf", strings.NewReader("discover "+text+"\n")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}
