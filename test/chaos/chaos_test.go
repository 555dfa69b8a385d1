//go:build linux

package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pen/test/chaos/topology"
	"pen/test/lib/rig"
)

func TestMain(m *testing.M) { os.Exit(rig.Main(m)) }

// The faults of the short form.
const few, fewSeed = 20, 1908105

// The short form: a few faults, always the same ones. The machine is busy with
// other tests, so the address may be away for longer; what must never be is never
// allowed. All that can fail behind the nodes is among them.
func TestFewFaults(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	rig.NeedRoot(t)
	file := filepath.Join(t.TempDir(), "README.md")
	if err := os.WriteFile(file, []byte("before\n"+markBegin+"old\n"+markEnd+"after\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"server hung", "server frozen", "name lost", "cut off from the servers", "holder without servers", "addresses of others", "addresses changed", "drained", "check flapping"} {
		if !slices.ContainsFunc(planOf(fewSeed, few)[0].rounds, func(r round) bool { return r.has(name) }) {
			t.Errorf("%q is not among them: take another seed", name)
		}
	}
	o := options{faults: few, from: 1, seed: fewSeed, logs: t.ArtifactDir(), markdown: file, limit: 2 * time.Second}
	var said strings.Builder
	if err := o.run(t.Context(), &said); err != nil {
		t.Fatalf("%v\n%s", err, said.String())
	}
	got, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"before\n" + markBegin, "| **violations** | **0** |", fmt.Sprintf("| seed | %d |", fewSeed), markEnd + "after\n"} {
		if !strings.Contains(string(got), want) {
			t.Errorf("the report does not have %q:\n%s", want, got)
		}
	}
	if !regexp.MustCompile(`\| [1-9]\d* in rounds of planned moves or harmless faults, [1-9]\d* promoted`).Match(got) {
		t.Errorf("no connection had to outlast a round:\n%s", got)
	}
	t.Log(said.String())
}

// Each fault that strikes during a drain, at the old holder and at its successor in turn.
func TestFaultsInADrain(t *testing.T) {
	rig.Long(t, rig.WatchesClients)
	rig.NeedRoot(t)
	e := episode{number: 1}
	for i := range kinds {
		if k := &kinds[i]; k.name == "moved twice" || strings.HasSuffix(k.name, " in a drain") {
			n := len(e.rounds) + 1
			e.rounds = append(e.rounds, round{strikes: []strike{{number: n, kind: k, role: holder, lasts: k.most / 3, draw: uint64(n)<<12 | uint64(n)}}})
		}
	}
	o, counted := options{bin: rig.Bin(t), logs: t.ArtifactDir(), limit: 2 * time.Second}, newTally()
	if err := o.episode(t.Context(), e, counted, t.Logf); err != nil {
		t.Fatal(err)
	}
	if c := counted.connections; len(counted.violations) > 0 || c.kept+c.void == 0 || c.survived+c.void == 0 || counted.packets == 0 {
		t.Errorf("got %d violations, %d packets and %+v; want none, and connections that were kept", len(counted.violations), counted.packets, c)
	}
}

// Seed 12 has a UDP stream through the nodes' firewalls, and a client behind a tunnel. 23 has a server
// and a container on a draining node. In 36 the address moves to the node of a promoted connection's
// server. 40 has IPv6 and a power cut.
func TestFewTopologies(t *testing.T) {
	rig.Long(t, rig.MakesLoad)
	rig.NeedRoot(t)
	bin, logs := rig.Bin(t), t.ArtifactDir()
	var counted topology.Tally
	var running sync.WaitGroup
	for seed, faults := range map[uint64]int{12: 2, 23: 3, 36: 1, 40: 3, 148: 1} {
		running.Go(func() {
			wrong, void := topology.Draw(seed, faults).Run(t.Context(), bin, logs, &counted)
			for _, line := range wrong {
				t.Errorf("-topologies 1 -seed %d -faults %d: %s", seed, faults, line)
			}
			for _, line := range void {
				t.Logf("void in seed %d: %s", seed, line)
			}
		})
	}
	running.Wait()
	if err := counted.Undecided(); err != nil {
		t.Error(err)
	}
	got := counted.Markdown()
	if t.Log(got); !regexp.MustCompile(`[1-9]\d* in planned moves, [1-9]|[1-9]\d* void`).MatchString(got) {
		t.Error("no connection had to outlast a move and a failure")
	}
}

func TestReportNeedsItsPlace(t *testing.T) {
	file := filepath.Join(t.TempDir(), "README.md")
	if err := os.WriteFile(file, []byte("no place\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := writeReport(file, markBegin, ""); err == nil || !strings.Contains(err.Error(), "does not have the lines") {
		t.Errorf("got %v", err)
	}
}

func TestPrintDoesNothing(t *testing.T) {
	var out strings.Builder
	if err := (options{faults: 10, from: 5, to: 7, seed: 1, print: true}).run(context.Background(), &out); err != nil {
		t.Fatal(err)
	}
	if got := out.String(); !strings.Contains(got, "fault 5: ") || !strings.Contains(got, "fault 7: ") || strings.Contains(got, "fault 10:") {
		t.Errorf("got %s, want the rounds of the faults 5 to 7", got)
	}
}
