package checks

import (
	"strings"
	"testing"

	"pen/internal/config/internal/fixture"
)

func TestALineThatCancelsAnother(t *testing.T) {
	const (
		lists = "acl office permit 10.9.0.0/16; acl bad deny 10.6.0.0/16; "
		site  = "service site; listen 443; http; ssl_certificate /a.pem; server a 10.0.0.1:80; "
		other = "service other; listen 80; server a 10.0.0.1:80; "
	)
	for _, c := range []struct {
		text, want string // want is part of the only finding
		refused    bool
	}{
		{site + "client_acl office; client_acl bad", "does not count: put the entries of both lists into one, with the deny entries first", true},
		{site + "server a acl office; server a acl bad", "acl is set twice", true},
		{site + "client_rate 1/1; client_exempt_acl office; client_exempt_acl bad", "client_exempt_acl is set twice", true},
		{site + "ssl_certificate /b.pem", "does not count: name all files in one line", true},
		{site + "ssl_servers verify; ssl_servers off", "does not count: keep one", true},
		{site + "ssl_option no_tlsv1.2; ssl_option no_tlsv1.3", "ssl_option is set twice", true},
		{site + "acl 0 deny 10.6.0.0/16; client_acl 0; client_acl office", "client_acl is set twice", true},
		{site + "route */a closed; route */a other; route */b closed; " + other + "http; service closed; respond 403", "route */a is set twice", true},
		{site + "divert method PUT closed; divert method PUT other; divert method POST closed; " + other + "http; service closed; respond 403", "divert method PUT is set twice", true},
		{"defaults; client_acl office; client_acl bad; " + site + other, "defaults: client_acl is set twice", true},
		{site + "health redis primary; health tcp", "health is set twice", true},
		{site + "server a address 10.0.0.2", "server a address is set twice", true},
		{site + "control_acl office; control_acl bad", "control_acl is set twice", true},
		{"defaults; health redis primary; health tcp; " + site, "defaults: health is set twice", true},
		{"cluster a; cluster_key k; peers 10.0.0.11; peers 10.0.0.11 10.0.0.12; " + site, "name all nodes in one line", true},
		{site + "ssl_servers off; ssl_servers verify", "ssl_servers is set twice", true},
		{site + "client_acl 0; client_acl office", "client_acl is set twice", true},
		{site + "ssl_certificate /b/../a.pem", "ssl_certificate is set twice", true},

		{site + "server a max 5; server a hard 9", "", false},
		{"defaults; health redis primary; " + site + "health tcp", "", false},
		{site + "server a acl office; no server a; server a 10.0.0.2:80 acl bad", "", false},
		{site + "client_acl 0; include more.conf", "", false},
		{site + "client_acl office; client_acl office", "", false},
		{site + "no ssl_certificate; ssl_certificate /b.pem", "", false},
		{site + "client_acl office; " + other + "client_acl bad", "", false},
		{"defaults; client_acl office; " + site + "client_acl bad", "", false},
		{"defaults; client_acl office; " + site + "defaults; client_acl bad; " + other, "", false},
	} {
		fixture.Put(t, map[string]string{"more.conf": "client_acl bad\n"})
		got, report := findingsOf(t, Checker{}, lists+c.text)
		if len(got) != min(len(c.want), 1) || report.OK() == c.refused || c.want != "" && (!strings.Contains(got[0], c.want) || report[0].Strict != c.refused) {
			t.Errorf("%s:\ngot  %q\nwant %q, refused: %t", c.text, got, c.want, c.refused)
		}
	}
}

func TestAGuardThatAnIncludedFileCancelsIsAWarningEverywhere(t *testing.T) {
	fixture.Put(t, map[string]string{"more.conf": "client_acl b\n"})
	got, report := findingsOf(t, Checker{}, "acl a permit 10.0.0.2; acl b deny 10.0.0.3; listen 80; server a 10.0.0.1:80; client_acl a; include more.conf")
	if len(got) != 1 || !report.OK() {
		t.Errorf("got %q, want a warning", got)
	}
}

func TestAnOptionAndALineAreNoDuplicates(t *testing.T) {
	if got := checked(t, goodConf+"ssl_certificate /a.pem\n", "-E", "/b.pem"); !got.OK() {
		t.Errorf("got %v, want no error", got)
	}
}

func TestListeningOnBothFamilies(t *testing.T) {
	const server = "; server a 10.0.0.1:80"
	for text, want := range map[string]string{
		"listen 443; listen [::]:443":                        "does not count: [::] covers IPv4 too, so keep only `listen [::]:443`",
		"listen [::]:443; listen 443":                        "does not count: [::] covers IPv4 too, so keep only `listen [::]:443`",
		"listen 80; listen [::]:443":                         "see `service`",
		"listen 443" + server + "; service b; listen :::443": "is already used by service default; [::] covers IPv4 too, so one service is enough",
		"listen 443" + server + "; service b; listen 443":    "is already used by service default",
	} {
		if got, _ := findingsOf(t, Checker{}, text+server); len(got) != 1 || !strings.HasSuffix(got[0], want) {
			t.Errorf("%s:\ngot  %q\nwant %q", text, got, want)
		}
	}
}
