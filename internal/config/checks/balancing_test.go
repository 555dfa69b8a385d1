package checks

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pen/internal/config"
)

func TestWeightsWithoutEffectAreReported(t *testing.T) {
	const servers = "listen 80\nserver 0 address 10.0.0.1 port 80 weight 10\nserver 1 address 10.0.0.2 port 80 weight 90\n"
	for lines, want := range map[string]bool{
		"": true, "roundrobin": true, "prio": true, "hash compat": true, "hash\nhttp\ncookie a": true,
		"hash": false, "weight": false, "leastconn": false, "weighted_roundrobin\nhttp\ncookie a": false, "server 0 weight 90": false,
	} {
		report := Checker{}.Examine(running(t, servers+lines+"\n"), nil)
		if slices.ContainsFunc(report, func(f config.Finding) bool { return strings.Contains(f.What, "weights have no effect") }) != want {
			t.Errorf("%q: got %v, want a warning: %t", lines, report, want)
		}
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

func TestFollowNeedsAServiceThatRemembersClients(t *testing.T) {
	const web = "listen 80\nserver 0 address 10.0.0.1 port 80\nservice tls\nlisten 443\nserver 0 address 10.0.0.1 port 443\n"
	for line, want := range map[string]string{
		"follow default":             "",
		"follow tls":                 "8:1 error: service tls: follow tls: a service cannot follow itself",
		"follow web":                 "8:1 error: service tls: follow web: unknown service",
		"follow default\nroundrobin": "8:1 error: service tls: follow has no effect with roundrobin, which chooses for each connection",
		"follow other\nservice other\nlisten 90\nserver 0 address 10.0.0.9 port 1": "8:1 warning: service tls: follow other has no effect: no server of that service has an address that is also here",
	} {
		var got []string
		for _, f := range examined(t, "# a\n# b\n"+web+line+"\n") {
			got = append(got, fmt.Sprintf("%d:%d %s: %s", f.Line, f.Column, f.Severity, f.What))
		}
		if all := strings.Join(got, "\n"); all != want {
			t.Errorf("%s: got %s, want %s", line, all, want)
		}
	}
}

func TestAHashChoosesOnlyAmongServersOfOneKind(t *testing.T) {
	const (
		regular = "server a 10.0.0.1:80\n"
		backup  = "server b 10.0.0.2:80 backup on\n"
	)
	for servers, want := range map[string]bool{
		regular + backup: false,
		regular + backup + "server c 10.0.0.3:80\n":           true,
		regular + backup + "server c 10.0.0.3:80 backup on\n": true,
	} {
		report := checked(t, "listen 80\nbalance hash\n"+servers+"service b\nlisten 81\nbalance hash\n"+servers)
		if got := strings.Contains(fmt.Sprint(report), "may get one machine here"); got != want || !report.OK() {
			t.Errorf("%q: got %v, want the warning: %t", servers, report, want)
		}
	}
}
