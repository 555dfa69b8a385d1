package program

import (
	"bytes"
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"pen/test/lib/rig"
)

// TestMain runs a script instead of the tests, if it is asked to: with other rights than those of
// the tests.
func TestMain(m *testing.M) {
	if file := os.Getenv("PEN_TEST_RUN"); file != "" {
		var out bytes.Buffer
		if err := Run(context.Background(), &Command{File: file, Output: &out}); err != nil {
			out.WriteString(err.Error())
		}
		os.Stdout.Write(out.Bytes())
		os.Exit(0)
	}
	os.Exit(m.Run())
}

func TestProgramHasNoCapabilities(t *testing.T) {
	rig.NeedRoot(t)
	_, err := exec.LookPath("setpriv")
	rig.Need(t, err == nil, "setpriv")
	// The test binary is where only root may read it.
	self, err := os.ReadFile("/proc/self/exe")
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "alone")
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	if err := os.Chmod(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/test", self, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(dir+"/script", []byte("#!/bin/sh\ngrep -E 'Cap(Prm|Eff|Amb)' /proc/self/status\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	cmd := exec.Command("setpriv", "--reuid", "65534", "--clear-groups", "--inh-caps", "+net_raw", "--ambient-caps", "+net_raw", dir+"/test")
	cmd.Env = []string{"PEN_TEST_RUN=" + dir + "/script"}
	out, err := cmd.CombinedOutput()
	if got := strings.Count(string(out), "0000000000000000"); err != nil || got != 3 {
		t.Errorf("%v, got\n%s", err, out)
	}
}
