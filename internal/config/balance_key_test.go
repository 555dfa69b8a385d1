package config

import (
	"testing"
)

func TestAKeyIsPartOfTheMethod(t *testing.T) {
	const keyed = "sticky cookie a\nbalance hash query room\n"
	for lines, want := range map[string]string{
		"":                             "hash query room",
		"balance hash header X-Tenant": "hash header X-Tenant",
		"balance hash path":            "hash path",
		"balance hash":                 "hash",
		"balance hash machine":         "hash machine",
		"balance leastconn\nhash":      "leastconn",
		"hash":                         "hash",
		"no hash\nhash":                "hash",
		"leastconn":                    "leastconn",
		"leastconn\nno leastconn":      "hash query room",
		"sticky off\nsticky cookie a":  "hash query room",
	} {
		p := plan(t, read(t, keyed+lines))
		s := &p.View.Service("").Settings
		equal(t, lines, []string{balanceOf(s), stickyOf(s)}, []string{want, "cookie a"})
		written := plan(t, read(t, write(t, p.View, Local{})))
		equal(t, lines+", written and read", written.View.Service("").Settings == *s, true)
	}
}
