package config

import (
	"fmt"
	"strings"
	"testing"

	"pen/state"
)

// These rows are the released meaning of the edition, which never changes.
func TestWhatTheEditionStandsFor(t *testing.T) {
	const (
		tcp     = "listen 80; server a 10.0.0.1:80; "
		servers = "tracking 3600; on_down_after 30; "
		realIP  = "header request set X-Real-IP $client; "
		others  = "header request remove X-Forwarded-Host; header request remove Forwarded; "
	)
	for text, implied := range map[string]string{
		tcp:                       servers,
		tcp + "vip 10.0.0.9/24; ": servers + "drain_timeout 30",
		tcp + "vip 10.0.0.9/24; drain_timeout 0; tracking 0; on_down_after 4; ": "",
		"listen 80; discover a.test:80; ":                                       servers,
		tcp + "protocol udp; http; ":                                            "tracking 3600",
		tcp + "on_down keep; ":                                                  "tracking 3600",
		tcp + "health redis primary; ":                                          "tracking 3600",
		tcp + "health http /a; single_primary; ":                                "tracking 3600",
		tcp + "dsr_if eth0; http; ":                                             "",
		tcp + "http; ":                                                          servers + realIP + others,
		tcp + "http; http_forwarded remove; ":                                   servers + realIP + others,
		tcp + "http; client_from A 1; ":                                         servers + realIP + others + "http_forwarded trusted",
		tcp + "http; client_from A 1; http_forwarded remove; ":                  servers + realIP + others,
		tcp + "http; http_forwarded append; ":                                   servers,
		tcp + "http; no header request x-real-ip; ":                             servers + others,
		tcp + "http; header request add X-Real-IP a; ":                          servers + others,
		tcp + "http; header response remove X-Real-IP; ":                        servers + realIP + others,
		"defaults; tracking 9; service a; " + tcp:                               "on_down_after 30",
		"listen 80; http; route * a; service a; http; server a 10.0.0.1:80; ":   servers + "service default; " + realIP + others,
	} {
		settings := func(text string) string {
			return ops(state.Ops(plan(t, read(t, strings.ReplaceAll(text, "; ", "\n"))).View))
		}
		equal(t, text, settings("edition 2027; "+text), settings(text+implied))
	}
}

func TestTheNewerEditionAddsHTTPErrorsToListeners(t *testing.T) {
	const tcp = "listen 80; server a 10.0.0.1:80; "
	settings := func(text string) string {
		return ops(state.Ops(plan(t, read(t, strings.ReplaceAll(text, "; ", "\n"))).View))
	}
	for text, added := range map[string]string{
		tcp:                                   "",
		tcp + "http; ":                        "http_errors",
		tcp + "http; http_forwarded append; ": "http_errors",
		tcp + "http; no http_errors; ":        "",
		tcp + "http; protocol udp; ":          "",
		"defaults; no http_errors; service a; http; " + tcp:                   "",
		"listen 80; http; route * a; service a; http; server a 10.0.0.1:80; ": "service default; http_errors",
	} {
		equal(t, text, settings("edition 2027.1; "+text), settings("edition 2027; "+text+added))
	}
}

func TestTheMainFilesEditionCounts(t *testing.T) {
	put(t, map[string]string{"old.conf": "edition 2027\n", "new.conf": "edition 2027.1\n"})
	const site = "; listen 80; http; server a 10.0.0.1:80"
	for text, want := range map[string]struct {
		errors  bool
		warning string
	}{
		"edition 2027.1; include old.conf": {true, "old.conf:1:1: warning: edition 2027 is ignored"},
		"include old.conf; edition 2027.1": {true, "old.conf:1:1: warning: edition 2027 is ignored"},
		"edition 2027; include new.conf":   {false, "new.conf:1:1: warning: edition 2027.1 is ignored"},
		"edition 2027.1; include new.conf": {true, ""},
	} {
		view := plan(t, read(t, strings.ReplaceAll(text+site, "; ", "\n"))).View
		if got := view.Services[0].HTTP.Errors; got != want.errors {
			t.Errorf("%s: got http_errors %t, want %t", text, got, want.errors)
		}
		_, report := findingsOf(t, Checker{}, text+site)
		got := fmt.Sprint(report)
		if !report.OK() || (len(report) == 0) != (want.warning == "") || !strings.Contains(got, want.warning) {
			t.Errorf("%s: got %s, want the warning %q", text, got, want.warning)
		}
	}
}

func TestFormsThatVersionsBeforeLevel11CannotRead(t *testing.T) {
	for line, want := range map[string]bool{
		"edition 2027.1": true, "no http_errors": true, "no divert header A": true, "edition 2027": false, "no http": false,
	} {
		if got := FirstLevel11Form(read(t, line+"\ntimeout 5\n")); (got != nil) != want {
			t.Errorf("%s: got %+v, want it named: %t", line, got, want)
		}
	}
}

func TestTheEditionsHeaderRulesAcrossARoute(t *testing.T) {
	const (
		front  = Edition + "; service front; listen 81; http; route * site; "
		target = "service site; server a 10.0.0.1:80; "
		site   = target + "listen 80; http; "
		host   = "header request set X-Forwarded-Host $host"
		begin  = "6 service front: service site listens, so the edition overrides "
		add    = " there, also in requests from here: add "
		risk   = " there, if the clients of its own listener may send that too"
		all    = "no header request X-Real-IP; no header request X-Forwarded-Host; no header request Forwarded"
	)
	for _, c := range [][2]string{
		{site, ""},
		{host + "; " + target, ""},
		{host + "; " + site, begin + "X-Forwarded-Host" + add + "`" + host + "` there"},
		{host + "; " + site + host, ""},
		{"header request set x-real-ip $client; " + site, ""},
		{"no header request Forwarded; " + site, begin + "Forwarded" + add + "`no header request Forwarded`" + risk},
		{"http_forwarded append; " + site, begin + "X-Real-IP, X-Forwarded-Host and Forwarded" + add +
			"`no header request X-Real-IP`, `no header request X-Forwarded-Host` and `no header request Forwarded`" + risk},
		{"http_forwarded append; " + site + all, ""},
		{target + "no header request Forwarded", "8 service site: no header has no effect on the rules of a listening service: it belongs in service front"},
	} {
		got, report := findingsOf(t, Checker{}, front+c[0])
		if strings.Join(got, "\n") != c[1] || !report.OK() {
			t.Errorf("%s:\ngot  %q\nwant %q as a warning", c[0], got, c[1])
		}
	}
}

func TestOptionsOverrideTheEdition(t *testing.T) {
	line, err := ParseArgs([]string{"-T", "60", "-H", "80", "10.0.0.1"})
	if err != nil {
		t.Fatal(err)
	}
	s := plan(t, line.With(read(t, Edition))).View.Service(state.DefaultService)
	equal(t, "tracking, on_down_after and header rules", []int{s.Tracking, s.OnDownAfter, len(s.Headers)}, []int{60, 30, 3})
}

func TestAnIncludedEditionLeavesRunningServicesAlone(t *testing.T) {
	first := plan(t, read(t, "vip 10.0.0.9/24\nservice old\nlisten 80\nserver a 10.0.0.1:80\n"))
	p, err := Planner{View: first.View, Local: first.Local, Running: true}.Plan(t.Context(),
		read(t, Edition+"\nservice old\ntimeout 9\nservice new\nlisten 81\nserver a 10.0.0.1:80\n"))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "tracking of both, and drain_timeout", []int{p.View.Service("old").Tracking, p.View.Service("new").Tracking, p.View.Global.DrainTimeout}, []int{0, 3600, 0})
}

func TestWhereTheEditionStands(t *testing.T) {
	for text, want := range map[string]string{
		"control 8888\nedition 2027\nlisten 80\nedition 2027": "",
		"listen 80\nedition 2027":                             "put it at the top",
		"service a\nedition 2027":                             "put it at the top",
		"defaults\nedition 2027":                              "put it at the top",
		"edition 2028":                                        "expected 2027",
		"edition 2027\nstored_config":                         "edition is a shared setting",
	} {
		if got := checked(t, text+"\n"); got.OK() != (want == "") || want != "" && !strings.Contains(got[0].String(), want) {
			t.Errorf("%q: got %v, want %q", text, got, want)
		}
	}
}

func TestAnIncludedFileOnlyRepeatsTheEdition(t *testing.T) {
	put(t, map[string]string{"more.conf": Edition + "\n"})
	const main = "include more.conf; listen 80; server a 10.0.0.1:80"
	if got, report := findingsOf(t, Checker{}, main); report.OK() || !strings.Contains(got[0], "top of the main file") {
		t.Errorf("got %q, want an error", got)
	}
	if got, report := findingsOf(t, Checker{Starting: true}, main); !report.OK() || len(got) != 1 {
		t.Errorf("at a start: got %q, want a warning", got)
	}
	if got, _ := findingsOf(t, Checker{}, Edition+"; "+main); got != nil {
		t.Errorf("got %q for a repetition", got)
	}
}

func TestFormsThatOlderVersionsCannotRead(t *testing.T) {
	for line, want := range map[string]bool{
		Edition: true, "timeout 5m": true, "listen [::]:80": true, "server 0 blacklist 1h": true, "timeout 5s": false, "server a [::1]:80": false,
		"client_rate 1/5s": true, "client_rate 1/5": false,
	} {
		if got := FirstNewForm(read(t, line+"\ntimeout 5\n")); (got != nil) != want || want && got.Text != line {
			t.Errorf("%s: got %+v, want it named: %t", line, got, want)
		}
	}
}
