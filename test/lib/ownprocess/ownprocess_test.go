package ownprocess

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

var samplesRun int

// sample ends as the variable with the test's name says.
func sample(t *testing.T) {
	switch samplesRun++; os.Getenv(t.Name()) {
	case "":
		t.Skip("run by TestOutcomes")
	case "crash":
		os.Exit(3)
	case "fail":
		t.Fail()
	}
	t.Logf("sample %d of its process", samplesRun)
}

func TestSampleA(t *testing.T) { sample(t) }
func TestSampleB(t *testing.T) { sample(t) }

func runSamples(a string, flags ...string) (string, error) {
	cmd := exec.Command(os.Args[0], append([]string{"-test.v", "-test.run=Sample"}, flags...)...)
	cmd.Env = append(os.Environ(), childEnv+"=", "TestSampleA="+a, "TestSampleB=pass")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func TestOutcomes(t *testing.T) {
	for _, c := range []struct{ a, flag, want, not string }{
		{"pass", "-test.short", "--- PASS: TestSampleA", "sample 2"},
		{"pass", "-test.failfast", "sample 2", "FAIL"},
		{"pass", "-test.skip=SampleA", "\nPASS\n", "no tests"},
		{"fail", "-test.short", "--- FAIL: TestSampleA", "\nPASS\n"},
		{"crash", "-test.short", "--- FAIL: TestSampleA (0.00s)\n    its process: exit status 3", "\nPASS\n"},
	} {
		got, err := runSamples(c.a, c.flag)
		if (err == nil) != (c.a == "pass") || !strings.Contains(got, c.want) || strings.Contains(got, c.not) || !strings.Contains(got, "--- PASS: TestSampleB") {
			t.Errorf("%+v: got %v and\n%s", c, err, got)
		}
	}
}

func TestInputsOfAllProcessesAreLogged(t *testing.T) {
	path := filepath.Join(t.TempDir(), "log")
	if out, err := runSamples("pass", "-test.testlogfile="+path); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	got, err := os.ReadFile(path)
	for _, want := range []string{"# test log\n", "getenv TestSampleA\n", "getenv TestSampleB\n"} {
		if strings.Count(string(got), want) != 1 {
			t.Errorf("got %q, %v, want %q once", got, err, want)
		}
	}
}
