//go:build linux

package main

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pen/bench/internal/report"
)

const h2loadReport = `Application protocol: h2
Stopped all clients for thread #0

finished in 903.43ms, 191.43 req/s, 7.29KB/s
requests: 134 total, 140 started, 134 done, 134 succeeded, 0 failed, 0 errored, 0 timeout
status codes: 134 2xx, 0 3xx, 0 4xx, 0 5xx
traffic: 5.10KB (5226) total, 2.49KB (2550) headers (space savings 0.00%), 170B (170) data
                     min         max         mean         sd        +/- sd
time for request:    10.06ms     16.00ms     10.50ms      1.02ms    89.55%
time for connect:        0us         0us         0us         0us     0.00%
`

func TestH2loadsReport(t *testing.T) {
	for _, c := range []struct {
		name, old, new string
		want           h2loadCounts
	}{
		{"clean", "", "", h2loadCounts{answered: 134, protocol: "h2"}},
		{"failures", "134 succeeded, 0 failed", "130 succeeded, 4 failed", h2loadCounts{answered: 130, failed: 4, protocol: "h2"}},
		{"redirects", "134 2xx, 0 3xx", "131 2xx, 3 3xx", h2loadCounts{answered: 131, failed: 3, protocol: "h2"}},
		{"a connect", "0us         0us", "0us      1.20ms", h2loadCounts{answered: 134, connected: true, protocol: "h2"}},
		{"no protocol", "Application protocol: h2", "", h2loadCounts{answered: 134}},
	} {
		got, err := parseH2load(strings.Replace(h2loadReport, c.old, c.new, 1))
		if err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, err, c.want)
		}
	}
}

func TestIncompleteReportOfH2loadIsAnError(t *testing.T) {
	for _, title := range []string{"requests:", "status codes:", "time for connect:"} {
		if got, err := parseH2load(strings.Replace(h2loadReport, title, "other:", 1)); err == nil {
			t.Errorf("without %q: got %+v, want an error", title, got)
		}
	}
}

func TestIdleTimeOfOneCPU(t *testing.T) {
	const stat = "cpu  9 9 9 9000 900 9\ncpu10 1 2 3 7000 0 6\ncpu1 1 2 3 400 50 6\ncpu2 1 2 3 x 0 6\n"
	if got, err := idleSeconds(stat, 1); err != nil || got != 4.5 {
		t.Errorf("got %v, %v, want 4.5", got, err)
	}
	for _, cpu := range []int{0, 2} {
		if got, err := idleSeconds(stat, cpu); err == nil {
			t.Errorf("CPU %d: got %v, want an error", cpu, got)
		}
	}
}

func TestOnlyRemovalsOfTheVirtualAddressAreMoves(t *testing.T) {
	const events = `2: eth0    inet 10.9.0.10/24 scope global secondary dynamic eth0
Deleted 2: eth0    inet 10.9.0.10/24 scope global secondary dynamic eth0
2: eth0    inet 10.9.0.10/24 scope global secondary dynamic eth0
Deleted 2: eth0    inet 10.9.0.100/24 scope global eth0
`
	if got := countReleases(events, netip.MustParseAddr("10.9.0.10")); got != 1 {
		t.Errorf("got %d, want 1", got)
	}
}

func TestQuotaInBothVersionsOfCgroups(t *testing.T) {
	for _, c := range []struct {
		file    string
		percent int
		want    string
	}{
		{"cpu.cfs_quota_us", 30, "3000"},
		{"cpu.cfs_quota_us", 100, "-1"},
		{"cpu.max", 30, "3000 10000"},
		{"cpu.max", 100, "max 10000"},
	} {
		q := quota(t.TempDir())
		if err := errors.Join(q.write(c.file, ""), q.limit(c.percent)); err != nil {
			t.Fatal(err)
		}
		if got, _ := os.ReadFile(filepath.Join(string(q), c.file)); string(got) != c.want {
			t.Errorf("%s at %d %%: got %q, want %q", c.file, c.percent, got, c.want)
		}
	}
}

func TestOnlyADisturbedTurnIsRepeatedAndOnlyOnce(t *testing.T) {
	good := report.Turn{Seconds: 1, Share: 0.3, CPU: 0.3, Answered: 1}
	slack := report.Turn{Seconds: 1, Share: 0.3, CPU: 0.1, Answered: 1}
	failed := report.Turn{Failed: 1}
	moved := report.Turn{Moves: 1}
	for _, c := range []struct {
		name  string
		turns []report.Turn
		want  report.Turn
	}{
		{"good", []report.Turn{good, slack}, good},
		{"disturbed", []report.Turn{slack, good}, good},
		{"disturbed twice", []report.Turn{slack, slack, good}, slack},
		{"failed", []report.Turn{failed, good}, failed},
		{"moved", []report.Turn{moved, good}, moved},
	} {
		taken := 0
		round, err := capacityRound(1, func(int) (report.Turn, error) {
			taken++
			return c.turns[taken-1], nil
		})
		if got := round.Turns[0]; err != nil || got != c.want {
			t.Errorf("%s: got %+v, %v, want %+v", c.name, got, err, c.want)
		}
	}
}

func TestArgumentsOfH2load(t *testing.T) {
	const ciphers = "--tls13-ciphers=TLS_AES_128_GCM_SHA256 "
	got := map[string]string{}
	for _, b := range capacityCases() {
		b.setDefaults()
		in := instance{benchmark: b, Listen: netip.MustParseAddrPort("127.0.0.1:80")}
		got[b.Name] = strings.TrimPrefix(strings.Join(in.h2loadArgs(), " "), ciphers)
	}
	for name, want := range map[string]string{
		"capacity-http-many": "--clients=2000 --h1 --warm-up-time=1000ms --duration=1000ms http://127.0.0.1:80/512",
		"capacity-h2":        "--clients=50 --max-concurrent-streams=4 --warm-up-time=200ms --duration=500ms https://127.0.0.1:80/512",
		"capacity-tls":       "--clients=50 --h1 --header=Connection: close --requests=1000 https://127.0.0.1:80/512",
	} {
		if got[name] != want {
			t.Errorf("%s: got %q, want %q", name, got[name], want)
		}
	}
}
