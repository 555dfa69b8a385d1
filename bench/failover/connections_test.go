//go:build linux

package main

import (
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pen/test/rig"
)

// tiny is a scenario with a few connections of each sort.
func tiny(name string) scenario {
	all := append(moveScenarios(), surviveScenarios()...)
	c := all[slices.IndexFunc(all, func(c scenario) bool { return c.name == name })]
	for i := range c.load {
		c.load[i].Count = 2
	}
	c.arrivals = min(c.arrivals, 20)
	return c
}

// One round shows that the contenders can be set up, and that a loss would be counted.
func TestOneRound(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	rig.NeedRoot(t)
	for _, c := range []struct {
		name      string
		contender int
		kept      bool
	}{{"move", 0, true}, {"killed", 1, false}, {"power lost, delay", 0, true}} {
		s := tiny(c.name)
		k := keepers(rig.Bin(t), s)[c.contender]
		t.Run(k.Name+", "+c.name, func(t *testing.T) {
			rig.Need(t, k.missing() == nil, k.Package)
			rounds, err := s.measure(t.Context(), k, 1, t.Output())
			if err != nil {
				t.Fatal(err)
			}
			want := 0
			if c.kept {
				want = s.size()
			}
			if r := rounds[0]; r.Long.Intact != want || r.Long.all() != s.size() || corruptedIn(r) > 0 || c.kept && r.Long.Median < 2*s.delay {
				t.Errorf("got %+v, want %d of %d intact", r, want, s.size())
			}
		})
	}
}

func TestScenarios(t *testing.T) {
	seen := map[string]bool{}
	for _, c := range append(moveScenarios(), surviveScenarios()...) {
		if seen[c.name] {
			t.Errorf("%q would replace the results of another case", c.name)
		}
		seen[c.name] = true
		want, special := map[string]int{"move, 9,000": 9000, "upgrade": 0}[c.name]
		if !special {
			want = 1000
		}
		if c.size() != want {
			t.Errorf("%s has %d connections, want %d", c.name, c.size(), want)
		}
	}
}

func TestConnectionsReport(t *testing.T) {
	const peer, milli = "keepalived 0.1s + haproxy", time.Millisecond
	r := results{Cases: []caseResult{
		{Case: "move", Contender: peer, Version: "2", Rounds: []round{{Long: outcome{Reset: 990, Hung: 10}, New: outcome{Intact: 9, Refused: 1}}}},
		{Case: "move", Contender: ours, Version: "1", Rounds: []round{
			{Long: outcome{Intact: 1000, Longest: 15 * milli, Bytes: 2e9}, New: outcome{Intact: 300, Longest: 9 * milli}, Moved: 7 * milli},
			{Long: outcome{Intact: 999, Hung: 1, Longest: 40 * milli}, New: outcome{Intact: 300}, Moved: 8 * milli, AtServer: 1},
		}},
		{Case: "upgrade", Contender: ours, Version: "1", Rounds: []round{{HTTP1: outcome{Intact: 5}, HTTP2: outcome{Intact: 6, Reset: 1}}}},
		{Case: "frozen", Contender: ours, Version: "1", Rounds: []round{
			{Long: outcome{Intact: 1000, Median: 220 * milli, Longest: 400 * milli}, Gap: 210 * milli},
		}},
	}}
	saved := filepath.Join(t.TempDir(), "results")
	if err := r.write(saved); err != nil {
		t.Fatal(err)
	}
	var printed strings.Builder
	if err := run(t.Context(), []string{"-rounds", "0", "-results", saved}, &printed, t.Output()); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"| move | pen | 2 | 1999 of 2000 | 15 / 40 | 600 of 600 | 0 / 9 | 7 / 8 |\n| move | " + peer + " | 1 | 0 of 1000 |  | 9 of 10 |",
		"| upgrade | pen | 1 | 5 of 5 | 6 of 7 |",
		"| frozen | pen | 1 | 1000 of 1000 | 210 / 210 | 220 / 220 | 400 / 400 |",
		"2.0 GB were compared, and 1 connections had a wrong byte",
		"| open connections that broke | <= 0 | 1 | **no** |",
		"| new connections that failed | <= 0 | 0 | yes |",
		"| requests that failed in an upgrade | <= 0 | 1 | **no** |",
		"| longest stall in the median round, ms | <= 20 | 15 | yes |",
		"| median stall beyond the takeover, median round, ms | <= 30 | 10 | yes |",
		"| longest stall beyond the takeover, median round, ms | <= 30 | 190 | **no** |",
	} {
		if !strings.Contains(printed.String(), want) {
			t.Errorf("no %q in:\n%s", want, &printed)
		}
	}
}

// The made-up records must stay ones that the data plane installs.
func TestTables(t *testing.T) {
	rig.Long(t, rig.MeasuresTime)
	rig.NeedRoot(t)
	got, err := measureTables(t.Context(), []int{2000}, 2, t.Output())
	if err != nil {
		t.Fatal(err)
	}
	if r := got[0]; len(r.Took) != 2 || r.Kernel <= 0 || !strings.Contains(got.String(), "\n| 2000 | ") {
		t.Errorf("got %+v:\n%v", r, got)
	}
}
