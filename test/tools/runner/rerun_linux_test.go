package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// detectorCrash has the form in which the runtime reports a fault on the system stack.
const detectorCrash = `SIGSEGV: segmentation violation
PC=0x41c2a0 m=3 sigcode=1 addr=0x8

goroutine 0 gp=0xc000102380 m=3 mp=0xc000100008 [idle]:
runtime: g 0: unknown pc 0x41c2a0

goroutine 71 gp=0xc000103a40 m=3 mp=0xc000100008 [running, synctest bubble 4]:
runtime.systemstack_switch()
	/usr/local/go/src/runtime/asm_amd64.s:516 +0x8
runtime.(*timer).maybeRunChan(0xc0001a2000, 0xc0001a2070)
	/usr/local/go/src/runtime/time.go:1465 +0x105

goroutine 1 gp=0xc000002380 m=nil [chan receive]:
runtime.gopark(0x0?, 0x0?, 0x0?, 0x0?, 0x0?)
`

// failureOf returns what `runner print` makes of a package that fails with these outputs, one for each
// test.
func failureOf(t *testing.T, pkg string, outputs ...string) string {
	t.Helper()
	var all []event
	for i, output := range outputs {
		for line := range strings.Lines(output) {
			all = append(all, event{Action: "output", Package: pkg, Test: fmt.Sprint("Test", i), Output: line})
		}
	}
	var events, text strings.Builder
	for _, e := range append(all, event{Action: "output", Package: pkg, Output: "FAIL\t" + pkg + "\t1s\n"}, event{Action: "fail", Package: pkg}) {
		if err := json.NewEncoder(&events).Encode(e); err != nil {
			t.Fatal(err)
		}
	}
	if err := printPlain(&text, io.Discard, strings.NewReader(events.String())); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

// scriptedGo stands for the go command, since the crash cannot be provoked. Its Nth `go test` fails with
// the file N if there is one, and passes otherwise.
const scriptedGo = `#!/bin/sh
[ "$1" = run ] && exec cat
cd "$(dirname "$0")" && echo "$*" >>calls
! cat "$(wc -l <calls)" 2>/dev/null
`

func TestOnlyListedTestsAndTheDetectorsCrashAreRepeated(t *testing.T) {
	script, err := os.ReadFile("../../../.ci/rerun-listed")
	if err != nil {
		t.Fatal(err)
	}
	const (
		failed = "--- FAIL: Test0 (0s)\n"
		race   = "WARNING: DATA RACE\n"
		whole  = "-race -short a"
	)
	crash := failureOf(t, "a", detectorCrash)
	other := func(from, to string) []string {
		return []string{failureOf(t, "a", strings.Replace(detectorCrash, from, to, 1))}
	}
	for name, c := range map[string]struct {
		failures []string
		flag     string   // instead of -race
		repeated []string // how the arguments of each repetition end
		passes   bool
	}{
		"the crash":              {failures: []string{crash}, repeated: []string{whole}, passes: true},
		"the crash twice":        {failures: []string{crash, crash}, repeated: []string{whole}},
		"then a race":            {failures: []string{crash, failureOf(t, "a", race)}, repeated: []string{whole}},
		"after a race":           {failures: []string{failureOf(t, "a", race, detectorCrash)}},
		"after a failed test":    {failures: []string{failureOf(t, "a", failed, detectorCrash)}},
		"after a listed test":    {failures: []string{failureOf(t, "listed", failed, detectorCrash)}},
		"before another failure": {failures: []string{crash + failureOf(t, "b", "exit status 1\n")}},
		"without the detector":   {failures: []string{crash}, flag: "-v"},
		"another signal":         {failures: other("SIGSEGV", "SIGQUIT")},
		"outside a bubble":       {failures: other(", synctest bubble 4", "")},
		"in another function":    {failures: other("maybeRunChan", "modify")},
		"in another goroutine":   {failures: other("runtime.systemstack_switch()", "\ngoroutine 72 [runnable, synctest bubble 4]:")},
		"an unlisted test":       {failures: []string{failureOf(t, "a", failed)}},
		"beside a listed test": {
			failures: []string{crash + failureOf(t, "listed", failed)}, repeated: []string{whole, "-run ^Test0$ listed"}, passes: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			files := map[string]string{"go": scriptedGo, "rerun-listed": string(script), "reruns": "listed Test0 is unsteady\n"}
			for i, text := range c.failures {
				files[fmt.Sprint(i+1)] = text
			}
			for name, text := range files {
				if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
					t.Fatal(err)
				}
			}
			cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "rerun-listed"), cmp.Or(c.flag, "-race"), "-short")
			cmd.Env = append(os.Environ(), "PATH="+dir+":"+os.Getenv("PATH"), "PACKAGES=a b listed")
			out, err := cmd.CombinedOutput()
			calls, _ := os.ReadFile(filepath.Join(dir, "calls"))
			repeated := strings.Split(strings.TrimSpace(string(calls)), "\n")[1:]
			if (err == nil) != c.passes || !slices.EqualFunc(repeated, c.repeated, strings.HasSuffix) {
				t.Errorf("got %v after repeating %q; want a pass: %t, after %q\n%s", err, repeated, c.passes, c.repeated, out)
			}
			if said := strings.Contains(string(out), "=== Rerun: a, because the race detector"); said != (len(c.repeated) > 0) {
				t.Errorf("the output names the repetition: %t\n%s", said, out)
			}
		})
	}
}
