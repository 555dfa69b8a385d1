package config

import (
	"slices"
	"strings"
	"testing"

	"pen/state"
)

func TestImpliedLines(t *testing.T) {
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
		equal(t, text, settings(text), settings(text+implied))
		equal(t, text, settings("edition 2027; "+text), settings(text))
		left := plan(t, read(t, strings.ReplaceAll(text+implied, "; ", "\n"))).Implied
		equal(t, text, slices.DeleteFunc(left, func(o state.Op) bool { return strings.HasSuffix(o.String(), "http_errors on") }), left[:0])
	}
}

func TestTheEditionsHeaderRulesAcrossARoute(t *testing.T) {
	const (
		front  = "service front; listen 81; http; route * site; "
		target = "service site; server a 10.0.0.1:80; "
		site   = target + "listen 80; http; "
		host   = "header request set X-Forwarded-Host $host"
		begin  = "5 service front: service site listens, so its defaults override "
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
		{target + "no header request Forwarded", "7 service site: no header has no effect on the rules of a listening service: it belongs in service front"},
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
	s := plan(t, line.With(read(t, "edition 2027.1"))).View.Service(state.DefaultService)
	equal(t, "tracking, on_down_after and header rules", []int{s.Tracking, s.OnDownAfter, len(s.Headers)}, []int{60, 30, 3})
}

func TestAnIncludedEditionLeavesRunningServicesAlone(t *testing.T) {
	first := plan(t, read(t, "vip 10.0.0.9/24\ndrain_timeout 0\nservice old\ntracking 0\nlisten 80\nserver a 10.0.0.1:80\n"))
	p, err := Planner{View: first.View, Local: first.Local, Running: true}.Plan(t.Context(),
		read(t, "edition 2027.1"+"\nservice old\ntimeout 9\nservice new\nlisten 81\nserver a 10.0.0.1:80\n"))
	if err != nil {
		t.Fatal(err)
	}
	equal(t, "tracking of both, and drain_timeout", []int{p.View.Service("old").Tracking, p.View.Service("new").Tracking, p.View.Global.DrainTimeout}, []int{0, 3600, 0})
}
