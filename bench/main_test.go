//go:build linux

package main

import (
	"fmt"
	"io"
	"os"
	"slices"
	"testing"
	"time"

	"pen/bench/internal/cli"
	"pen/test/rig"
)

// TestMain lets this test binary be its own children, as the program is.
func TestMain(m *testing.M) {
	if isChild, err := child(); isChild {
		cli.Exit("bench", err)
	}
	os.Exit(rig.Main(m))
}

func TestOptions(t *testing.T) {
	o, err := parseOptions([]string{"-rounds", "1", "-time", "300ms", "-run", "pp"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	got := fmt.Sprint(o.rounds, o.time, o.program, o.cases)
	if want := fmt.Sprint(1, 300*time.Millisecond, "bin/pen", "pp"); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestWrongOptionsAreRefused(t *testing.T) {
	for _, args := range [][]string{
		{"-rounds", "0"}, {"-time", "1ms"}, {"-run", "("}, {"-proxies", "("}, {"stray"}, {"-nonsense"},
	} {
		if _, err := parseOptions(args, io.Discard); err == nil {
			t.Errorf("%q: got no error, want one", args)
		}
	}
}

func TestBaselineIsMeasuredUnderEveryLoad(t *testing.T) {
	isBaseline := func(p proxy) bool { return p.Name == baseline }
	if slices.ContainsFunc(proxies("new/pen", ""), isBaseline) {
		t.Error("got a baseline, though none was named")
	}
	all := proxies("new/pen", "old/pen")
	if i := slices.IndexFunc(all, isBaseline); i < 0 || all[i].Program != "old/pen" {
		t.Errorf("got %v, want old/pen as the baseline", all)
	}
	for _, c := range loadCases {
		if c.Load != sessions && !slices.Contains(c.contenders(), baseline) { // no release has its keywords
			t.Errorf("%s: got %q, want the baseline among them", c.Name, c.contenders())
		}
	}
}

func TestRotated(t *testing.T) {
	all := []contestant{{Path: "a"}, {Path: "b"}, {Path: "c"}}
	for round, want := range []string{"abc", "bca", "cab", "abc"} {
		got := ""
		for _, c := range rotated(all, round) {
			got += c.Path
		}
		if got != want {
			t.Errorf("round %d: got %s, want %s", round, got, want)
		}
	}
	if got := rotated(nil, 1); len(got) != 0 {
		t.Errorf("of none: got %v, want none", got)
	}
}

func TestMissingProxySaysWhatToInstall(t *testing.T) {
	p := proxy{Name: nginx, Package: "nginx libnginx-mod-stream", Program: "no-such-program"}
	_, err := p.find()
	want := "no-such-program is not installed (Debian: apt-get install nginx libnginx-mod-stream)"
	if err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
