package config

import (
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
