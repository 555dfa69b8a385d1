//go:build linux

package main

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pen/bench/internal/report"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) {
	if os.Getenv(roleEnv) != "" {
		main()
	}
	os.Exit(rig.Main(m))
}

func TestBadOptions(t *testing.T) {
	for _, args := range []string{"-run (", "-run tri", "-rounds -1", "-time -1s", "-share 9", "-share 101", "stray"} {
		if _, err := parseOptions(strings.Fields(args), io.Discard); err == nil {
			t.Errorf("%s: got no error", args)
		}
	}
}

func TestRealProxies(t *testing.T) {
	rig.NeedRoot(t)
	for _, program := range []string{haproxy, nginx} {
		_, err := exec.LookPath(program)
		rig.Need(t, err == nil, program)
	}
	if err := exec.Command("unshare", "--pid", "--fork", "--mount-proc", "true").Run(); err != nil {
		t.Skipf("cannot mount /proc in a new namespace: %v", err)
	}
	dir := t.TempDir()
	if err := run(t.Context(), []string{"-bin", rig.Bin(t), "-results", dir, "-run=http|latency-crowd|memory-websocket", "-few", "-rounds=1", "-time=1ms"}, t.Output(), t.Output()); err != nil {
		t.Fatal(err)
	}
	round := report.Store(dir).Load("http").Rounds[0]
	if len(round.Used) != 4 || round.Operations == 0 {
		t.Errorf("got %+v, want operations of pen, the control, haproxy and nginx", round)
	}
	for i, u := range round.Used {
		if u.CPU <= 0 || u.Resident <= 0 {
			t.Errorf("contender %d: got %+v, want CPU time and memory", i, u)
		}
	}
	if got := report.Store(dir).Load("latency-crowd").Rounds[0].Latency; len(got) != 4 || slices.Contains(got, report.Latency{}) {
		t.Errorf("got %v, want the percentiles of four contenders", got)
	}
	if got := report.Store(dir).Load("memory-websocket").Rounds[0]; len(got.Memory) != 4 || got.Operations != 5 {
		t.Errorf("got %+v, want the memory of four contenders for five clients", got)
	}
}

func TestRunContinuesAfterAFailedCase(t *testing.T) {
	rig.NeedRoot(t)
	empty := t.TempDir()
	page := filepath.Join(empty, "docs", "page")
	err := run(t.Context(), []string{"-bin", empty, "-results", empty, "-page", page, "-run=trip|pair"}, io.Discard, io.Discard)
	if err == nil || !strings.Contains(err.Error(), "trip has no result\npair has no result") {
		t.Errorf("got %v, want both cases named", err)
	}
	if text, _ := os.ReadFile(filepath.Join(empty, "bench", "RESULTS.md")); !strings.Contains(string(text), "| TCP round trip | **failed** |") {
		t.Errorf("the page does not show the failure:\n%s", text)
	}
}

func TestCompressionCasesHaveNoBaseline(t *testing.T) {
	for pattern, want := range map[string]bool{"gzip.*": false, "site|trip|http|https|h2|udp": true} {
		o, err := parseOptions([]string{"-run", pattern}, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		for _, b := range o.cases {
			if got := b.hasBaseline(); got != want {
				t.Errorf("%s: got %v, want %v", b.Name, got, want)
			}
		}
	}
}

func TestPageShowsEveryCase(t *testing.T) {
	page, err := os.ReadFile("internal/report/page.tmpl")
	if err != nil {
		t.Fatal(err)
	}
	for _, b := range benchmarks() {
		if !strings.Contains(string(page), `"`+b.Name+`"`) {
			t.Errorf("%s is measured, but not on the page", b.Name)
		}
	}
}
