//go:build linux

package main

import (
	"slices"
	"testing"
	"time"

	"pen/test/lib/rig"
)

// tiny is a scenario with a few connections of each sort.
func tiny(name string) scenario {
	all := scenarios()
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
	for _, c := range scenarios() {
		if c.size() != 1000 {
			t.Errorf("%s has %d connections, want 1000 as the page says", c.name, c.size())
		}
	}
}

func TestConnectionsReport(t *testing.T) {
	got := connectionsRow("move", ours, []round{
		{Long: outcome{Intact: 999, Hung: 1, Longest: 40 * time.Millisecond}, Return: outcome{Reset: 3}, AtServer: 1},
		{Long: outcome{Intact: 1000, Longest: 15 * time.Millisecond}, New: outcome{Intact: 300, Refused: 2}},
	})
	if want := "| move | pen | 1999 of 2000 | 15 / 40 | 2 | 3 | 1 | 0 / 0 |\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
