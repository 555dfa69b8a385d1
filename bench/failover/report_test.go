//go:build linux

package main

import (
	"context"
	"io"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"pen/test/lib/rig"
)

func TestMain(m *testing.M) {
	if os.Getenv(nodeEnv) != "" { // started by newcomersFor
		main()
		return
	}
	os.Exit(rig.Main(m))
}

func TestNewcomers(t *testing.T) {
	if testing.Short() {
		t.Skip("measures, and other packages run beside a short run")
	}
	if runtime.NumCPU() < 2 {
		t.Skip("needs two processors")
	}
	on, err := share()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	r, err := newcomersOn(ctx, on, ordinary, time.Second, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	// Machines differ; that some are replicated and measured must be so on all.
	if r.Rate <= 0 || r.Through.Alone <= 0 || r.Through.Beside <= 0 || r.Past.Alone <= 0 || r.Past.Beside <= 0 || r.Requests == 0 || r.Batch <= 0 {
		t.Errorf("got %+v", r)
	}
}

func TestRank(t *testing.T) {
	twenty := make([]float64, 20)
	for i := range twenty {
		twenty[i] = float64(i + 1)
	}
	for _, c := range []struct {
		values         []float64
		quantile, want float64
	}{
		{[]float64{7}, 0.5, 7},
		{[]float64{7}, 1, 7},
		{[]float64{1, 2, 3}, 0.5, 2},
		{twenty, 0.5, 10},
		{twenty, 0.95, 19},
		{twenty, 0.99, 20},
		{twenty, 1, 20},
	} {
		if got := rank(c.values, c.quantile); got != c.want {
			t.Errorf("%g of %v: got %g, want %g", c.quantile, c.values, got, c.want)
		}
	}
}

func TestVersionIn(t *testing.T) {
	for line, want := range map[string]string{
		"Keepalived v2.2.7 (01/16,2022)":         "2.2.7",
		"HAProxy version 2.6.12-1+deb12u4 2026/": "2.6.12-1+deb12u4",
		"pen 1.2.3":                              "1.2.3",
		"pen":                                    "pen",
	} {
		if got := versionIn(line); got != want {
			t.Errorf("%q: got %q, want %q", line, got, want)
		}
	}
}

func TestReport(t *testing.T) {
	r := results{
		contenders: contenders("bin"), faults: faults(),
		Retaken: map[string]int{ours: 2}, Stalled: map[string]int{ours: 1}, Notes: []string{"something else"},
		Samples: map[string][]sample{
			nameOf(ours, "killed"): {
				{Gap: 20 * time.Millisecond, Clients: 200, Return: 5 * time.Millisecond, Late: 3 * time.Millisecond},
				{Gap: 190 * time.Millisecond, Clients: 200, Moved: 3, Refused: 4},
			},
			nameOf("keepalived 0.1s + haproxy", "killed"): {{Gap: 3 * time.Second, Overlap: time.Second}},
		},
	}
	text := r.String() + (&newcomers{Rate: 50_000, Through: slowest{100, 115}, Past: slowest{50, 58}}).String()
	for _, want := range []string{
		"| killed | pen | 20 | 190 | 190 |",
		"| killed | keepalived 0.1s + haproxy | 3000 | 3000 | 3000 |",
		"| killed | pen | 0 | 0 | 0 | 0 / 0 | 3 of 400 | 0 / 5 |",
		"| 1000 / 1000 |",
		"pen 2, pen, two 0, keepalived 0.1s + haproxy 0",
		"1 rounds of pen count although",
		"paused for at most 3 ms",
		"- something else",
		"| cost of the p99 | <= +10 % | | +7 % | yes |",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
	if strings.Contains(text, "power lost | pen") {
		t.Error("a fault without a measurement is reported")
	}
}

func TestStalled(t *testing.T) {
	for _, c := range []struct {
		gap, stall time.Duration
		want       bool
	}{{20, 9, false}, {20, 10, true}, {99, 10, true}, {100, 10, false}, {3000, 200, false}, {3000, 310, true}} {
		s := sample{Gap: c.gap * time.Millisecond, Stall: c.stall * time.Millisecond}
		if got := s.stalled(); got != c.want {
			t.Errorf("a stall of %d ms in a gap of %d ms: got %t, want %t", c.stall, c.gap, got, c.want)
		}
	}
}

// The whole measurement must not take longer than people wait.
func TestEstimate(t *testing.T) {
	r := results{rounds: 20, contenders: contenders("bin"), faults: faults()}
	if got := r.estimate(); got > 45*time.Minute || got < 20*time.Minute {
		t.Errorf("got %v, want 20 to 45 minutes", got)
	}
}

func TestOptions(t *testing.T) {
	o, err := parseOptions([]string{"-rounds", "3", "-run", "killed", "-contenders", "pen"}, io.Discard)
	if err != nil || o.rounds != 3 || !o.faults.MatchString("all killed") || o.contenders.MatchString("keep") {
		t.Errorf("got %+v, %v", o, err)
	}
	for _, args := range [][]string{{"-rounds", "0"}, {"-rounds", "-1"}, {"-newcomers", "-1s"}, {"-run", "("}, {"-contenders", "("}, {"stray"}, {"-nonsense"}, {"-timings", "-keepalived"}} {
		if _, err := parseOptions(args, io.Discard); err == nil {
			t.Errorf("%q: got no error, want one", args)
		}
	}
}
