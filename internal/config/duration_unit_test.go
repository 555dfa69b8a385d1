package config

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

func TestTimesMayHaveUnits(t *testing.T) {
	t.Parallel()
	for line, plain := range map[string]string{
		"idle_timeout 5m":                         "idle_timeout 300",
		"idle_timeout 5MIN":                       "idle_timeout 300",
		"tracking 2d":                             "tracking 172800",
		"tracking 1h30m":                          "tracking 5400",
		"tracking 1m30s":                          "tracking 90",
		"tracking 1.5h":                           "tracking 5400",
		"health_timeout 500ms":                    "health_timeout 0.5",
		"server 0 blacklist 1h":                   "server 0 blacklist 3600",
		"tracking 1d12h":                          "tracking 129600",
		"client_rate 100/1m":                      "client_rate 100/60",
		"request_rate 10/30s count":               "request_rate 10/30 count",
		"path /a request_rate 10/1h except /a/1m": "path /a request_rate 10/3600 except /a/1m",
		"preempt 2m":                              "preempt 120",
	} {
		got, want := plan(t, read(t, line)), plan(t, read(t, plain))
		equal(t, line, ops(got.Ops)+write(t, got.View, got.Local), ops(want.Ops)+write(t, want.View, want.Local))
	}
	s, reply := ParseControl("idle_timeout 5m")
	if reply != nil || s.Args[0].Int != 300 {
		t.Errorf("as a command: got %+v, %+v", s, reply)
	}
}

func TestTimesThatDoNotFit(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"ban 192.0.2.1 90s":    "ban is in whole minutes",
		"ban 192.0.2.1 366d":   "ban is in minutes, expected",
		"idle_timeout 500ms":   "idle_timeout is in whole seconds, expected a number",
		"slow_start 9999h":     "slow_start is in seconds, expected a number from 1 to",
		"tracking 2000000000d": `"2000000000d" for tracking`,
		"tracking min":         `"min" for tracking`,
		"tracking 1d-1h":       `"1d-1h" for tracking`,
		"tracking 1d0":         `"1d0" for tracking`,
		"tracking 213504d1s":   `"213504d1s" for tracking`,
		"client_rate 1/1500ms": `client_rate: "1/1500ms" is not N/SECONDS`,
		"conn_max 5m":          `"5m" for conn_max`,
	} {
		r := newParser(InControl)
		r.line(line)
		if len(r.errs) != 1 || !strings.HasPrefix(r.errs.Error(), want) {
			t.Errorf("%s: got %q, want %q", line, r.errs.Error(), want)
		}
	}
}

func TestBanAcceptsUnits(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]int{"30": 30, "30m": 30, "30min": 30, "120s": 2, "1h30m": 90, "2d": 2880} {
		r := newParser(InControl)
		if r.line("ban 192.0.2.1 " + text); len(r.errs) > 0 {
			t.Fatal(r.errs)
		}
		equal(t, text, r.statements[0].Args[1].Int, want)
	}
}

func TestATimeThatLooksLikeMillisecondsNeedsItsUnit(t *testing.T) {
	const site = "cluster a; cluster_key k; peers 10.0.0.11 10.0.0.12; vip 10.0.0.10/24; track 81 tcp; service a; listen 80; http; health tcp; server a 10.0.0.1:80; "
	for keyword, lowest := range map[string]int{
		"timeout": 100, "health_interval": 100, "health_fast_interval": 100, "health_timeout": 100,
		"track_interval": 100, "track_fast_interval": 100, "track_timeout": 100, "response_timeout": 1000,
	} {
		bare := fmt.Sprint(keyword, " ", lowest)
		got, report := findingsOf(t, Checker{}, site+bare+" # from haproxy")
		if want := fmt.Sprintf("write %dms, or %[1]ds", lowest); len(got) != 1 || !strings.HasSuffix(got[0], want) || len(report.Strict()) != 1 {
			t.Errorf("%s: got %q, want a fault that says %q", bare, got, want)
		}
		for _, line := range []string{bare + "s", bare + "0ms", fmt.Sprint(keyword, " ", lowest-1), "idle_timeout 5000"} {
			if got, _ := findingsOf(t, Checker{}, site+line); got != nil {
				t.Errorf("%s: got %q, want no finding", line, got)
			}
		}
		p := planOf(t, site+bare+"s")
		var draft Draft
		var saved, brief, drafted strings.Builder
		added := draft.Add("", strings.Fields(bare)...)
		_, err := draft.WriteTo(&drafted)
		if err := errors.Join(added, err, Write(&saved, p.View, p.Local, noon), WriteBrief(&brief, p.View, p.Local, CommentOutIdle)); err != nil {
			t.Fatal(err)
		}
		for _, text := range []string{saved.String(), brief.String(), drafted.String()} {
			if !strings.Contains("\n"+text, "\n"+bare+"s\n") {
				t.Errorf("want %ss in\n%s", bare, text)
			}
		}
	}
	if got, report := findingsOf(t, Checker{}, "listen 80; server 0 address 10.0.0.1 port 80; timeout 5000"); len(got) != 1 || !report.OK() {
		t.Errorf("a classic file: got %v, want a warning", report)
	}
}
