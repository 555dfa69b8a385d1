package importer

import (
	"errors"
	"slices"
	"strings"
	"testing"
)

func texts(all []word) (out []string) {
	for _, w := range all {
		out = append(out, w.text)
	}
	return out
}

func TestScanHaproxy(t *testing.T) {
	variables := func(name string) (string, bool) { return "10.0.0.1", name == "WEB" }
	for line, want := range map[string][]string{
		`bind :80 # all`:                          {"bind", ":80"},
		`acl a path /x\ y \#z`:                    {"acl", "a", "path", "/x y", "#z"},
		`log-format "%ci \"%r\" # in"`:            {"log-format", `%ci "%r" # in`},
		`http-request set-header a 'b "$WEB" \n'`: {"http-request", "set-header", "a", `b "$WEB" \n`},
		`server s "$WEB:80" ${WEB}:81`:            {"server", "s", "10.0.0.1:80", "10.0.0.1:81"},
		`log "${LOG-127.0.0.1}:514"`:              {"log", "127.0.0.1:514"},
		`tcp-check send info\r\n`:                 {"tcp-check", "send", "info\r\n"},
		`tcp-check send \x41\x0a`:                 {"tcp-check", "send", "A\n"},
		`reqrep ^([^\ :]*)\ /a(.*) \1$`:           {"reqrep", "^([^ :]*) /a(.*)", `\1$`},
		`bind *:$WEB`:                             {"bind", "*:10.0.0.1"},
		`a ""`:                                    {"a", ""},
		"\tserver\ts\t10.0.0.1:80#c":              {"server", "s", "10.0.0.1:80"},
	} {
		got, unknown, err := scanHaproxy(line, &environment{lookup: variables})
		if err != nil || len(unknown) != strings.Count(line, "${LOG-") || !slices.Equal(texts(got), want) {
			t.Errorf("%s: got %q, %v, %v, want %q", line, texts(got), unknown, err, want)
		}
	}
	for line, column := range map[string]int{`a "b`: 3, `a \x4`: 3, `a \`: 3, `a "${B"`: 4} {
		_, _, err := scanHaproxy(line, &environment{lookup: noEnvironment})
		if e, ok := errors.AsType[*scanError](err); !ok || e.column != column {
			t.Errorf("%s: got %v, want a mistake in column %d", line, err, column)
		}
	}
}

func TestScanKeepalived(t *testing.T) {
	for line, want := range map[string][]string{
		`vrrp_instance VI_1{`:                   {"vrrp_instance", "VI_1", "{"},
		`priority 100 # or 90`:                  {"priority", "100"},
		`! all of it`:                           nil,
		`notify_master "/bin/tell a  b" ! said`: {"notify_master", "/bin/tell a  b"},
		`virtual_ipaddress { 10.0.0.1 }`:        {"virtual_ipaddress", "{", "10.0.0.1", "}"},
		`interface ${LINK}`:                     {"interface", "${LINK}"},
	} {
		if got, unclosed := scanKeepalived(line); unclosed > 0 || !slices.Equal(texts(got), want) {
			t.Errorf("%s: got %q, want %q", line, texts(got), want)
		}
	}
	if _, column := scanKeepalived(`script "ls`); column != 8 {
		t.Errorf("got column %d of the open quote, want 8", column)
	}
}

func TestKeepalivedValuesAndFiles(t *testing.T) {
	file, notes, _ := translated(t, parseSource(t, "keepalived.conf", `$LINK=eth7
vrrp_instance a {
    interface $LINK
    virtual_ipaddress {
        10.0.0.10/24 \
            dev ${LINK}
    }
    include nothing/*.conf
}
}
vrrp_instance b {
`))
	if want := "vip 10.0.0.10/24 dev eth7\n"; !strings.Contains(file, want) {
		t.Errorf("got\n%s\nwithout %s", file, want)
	}
	for _, want := range []string{
		"keepalived.conf:10:1: error: a } without its {", "keepalived.conf:11:1: error: vrrp_instance { is not closed",
		"keepalived.conf:8: danger: include nothing/*.conf: file not found",
	} {
		if !strings.Contains(notes, want) {
			t.Errorf("got\n%s\nwithout %s", notes, want)
		}
	}
}

func TestValues(t *testing.T) {
	for text, want := range map[string]int{"5s": 5, "2500": 3, "100ms": 1, "1m": 60, "2h": 7200, "1d": 86400, "0": 0, "5x": -1, "": -1, "s": -1, "-1": -1, "99999999999999999999": -1} {
		got, err := parseDuration(text)
		if err != nil {
			got = -1
		}
		if got != want {
			t.Errorf("duration %q: got %d, %v, want %d", text, got, err, want)
		}
	}
	for text, want := range map[string][2]string{
		"10.0.0.1:80": {"10.0.0.1", "80"}, ":80": {"", "80"}, "[::1]:80": {"::1", "80"}, "::1:80": {"::1", "80"}, ":::80": {"::", "80"}, "[::1]": {"::1", ""},
		"ipv4@web:80": {"web", "80"}, "unix@/run/x": {"/run/x", ""}, "/run/x": {"/run/x", ""}, "web": {"web", ""}, "abns@x": {"abns@x", "no"}, "*:80": {"*", "80"},
	} {
		host, port, ok := splitAddress(text)
		if !ok {
			port = "no"
		}
		if host != want[0] || port != want[1] {
			t.Errorf("address %q: got %q and %q, want %q", text, host, port, want)
		}
	}
}
