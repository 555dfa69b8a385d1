package config

import (
	"fmt"
	"strings"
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

func TestCheckOfAKey(t *testing.T) {
	const (
		site  = goodConf + "http\n"
		other = "service b\nlisten 81\nserver 0 address 10.0.0.1 port 81\n"
	)
	for text, want := range map[string]string{
		site + "balance hash path\n":                                             "",
		site + "balance hash path\nsticky off\n":                                 "",
		"defaults\nsticky cookie a\nservice a\n" + site + "balance hash path\n":  "",
		site + "route * b\nservice b\nbalance hash path\nserver b 10.0.0.2:80\n": "",
		site + "balance hash path\nsticky address\n":                             "5:1: error: sticky has no effect beside balance hash path",
		site + "sticky cookie a\nbalance hash path\n":                            "4:1: error: sticky has no effect",
		site + "balance hash path\nfollow b\n" + other:                           "5:1: error: follow has no effect beside",
		site + "balance hash path\n" + other + "follow default\n":                "that service hashes a key",
		goodConf + "balance hash path\n":                                         "3:1: error: balance hash needs http",
		site + "balance hash query\n":                                            "error: balance hash: query needs a name",
		site + "balance hash query ?room=\n":                                     "is not a parameter's name",
		site + "balance hash header X-Tenant:\n":                                 "is not a header's name",
		site + "balance hash query $arg_room\n":                                  "4:1: warning: the key $arg_room begins with $",
		site + "balance hash header $http_x_tenant\n":                            "4:1: warning: the key $http_x_tenant begins with $",
		site + "balance hash query room;\n":                                      `4:1: warning: the ; is part of the key "room;"`,
		site + "balance hash query a$b;c\n":                                      "",
		site + "balance hash path /a\n":                                          "path takes no name",
		site + "balance hash machine a\n":                                        "only balance hash query and header take a name",
		site + "balance leastconn path\n":                                        "path is only for balance hash",
	} {
		var got []string
		for _, f := range checked(t, text) {
			if !strings.Contains(f.What, "route * sends all clients") {
				got = append(got, f.String())
			}
		}
		if want == "" && len(got) == 0 {
			continue
		}
		if want == "" || len(got) != 1 || !strings.Contains(got[0], want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAnIdleCookieOverwritesNoOther(t *testing.T) {
	const site = "defaults\nsticky cookie %s\nservice a\n" + goodConf + "http\n%s\nroute */b b\nservice b\nserver b 10.0.0.2:80\n%s\n"
	const key = "balance hash path"
	for _, c := range []struct {
		cookie, entry, target string
		warns                 bool
	}{
		{"c", "", "", true},
		{"c", key, "", false},
		{"c", "", key, false},
		{"JSESSIONID", "", key, true},
		{"JSESSIONID", key, key, false},
	} {
		findings := fmt.Sprint(checked(t, fmt.Sprintf(site, c.cookie, c.entry, c.target)))
		if strings.Contains(findings, "sets the cookie") != c.warns {
			t.Errorf("%+v: got %s", c, findings)
		}
	}
}
