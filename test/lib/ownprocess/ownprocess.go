// Package ownprocess gives each test of a package its own process. Tests that count the goroutines,
// descriptors or processor time of their process can then run side by side.
package ownprocess

import (
	"bytes"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// childEnv is set for a test's process, and so for the copies of itself that the test starts.
const childEnv = "PEN_OWN_PROCESS"

// divisibleFlags mean the same to many processes as to one.
var divisibleFlags = strings.Fields("count fullpath outputdir paniconexit0 parallel run short skip testlogfile timeout v")

// Main replaces m.Run in TestMain. It runs as many tests at a time as -parallel allows, and prints
// the output of each when it ends.
//
// It starts no process for a single test, for a -run that selects subtests, or with a flag that
// concerns the whole run, such as -bench, -fuzz, -cover or -failfast.
func Main(m *testing.M) int {
	flag.Parse()
	if os.Getenv(childEnv) != "" || !divisible() {
		return m.Run()
	}
	tests, err := selectedTests()
	if err != nil || len(tests) < 2 {
		return m.Run() // which reports a bad pattern
	}
	passed := runAll(tests)
	if err := mergeInputLogs(tests); err != nil {
		fmt.Println(err)
		passed = false
	}
	if !passed {
		fmt.Println(framed("FAIL"))
		return 1
	}
	fmt.Println(framed("PASS"))
	return 0
}

func testFlag[T any](name string) T {
	return flag.Lookup("test." + name).Value.(flag.Getter).Get().(T)
}

func divisible() bool {
	ok := !strings.Contains(testFlag[string]("run"), "/")
	flag.Visit(func(f *flag.Flag) {
		if name, ofTesting := strings.CutPrefix(f.Name, "test."); ofTesting && !slices.Contains(divisibleFlags, name) {
			ok = false
		}
	})
	return ok && flag.NArg() == 0
}

func selectedTests() ([]string, error) {
	out, err := child("-test.list=(?:" + testFlag[string]("run") + ")").Output()
	return slices.DeleteFunc(strings.Fields(string(out)), func(name string) bool { return strings.HasPrefix(name, "Benchmark") }), err
}

func child(args ...string) *exec.Cmd {
	cmd := exec.Command(os.Args[0], args...)
	// By default, a program with the race detector sleeps for a second when it exits.
	cmd.Env = append(os.Environ(), childEnv+"=1", "GORACE=atexit_sleep_ms=10 "+os.Getenv("GORACE"))
	return cmd
}

func runAll(tests []string) (passed bool) {
	passed = true
	var mu sync.Mutex // guards passed and the standard output
	var running sync.WaitGroup
	slots := make(chan struct{}, max(1, testFlag[int]("parallel")))
	for _, test := range tests {
		slots <- struct{}{}
		running.Go(func() {
			out, ok := runOne(test)
			<-slots
			mu.Lock()
			defer mu.Unlock()
			os.Stdout.Write(out)
			passed = passed && ok
		})
	}
	running.Wait()
	return passed
}

// summary matches what a process says about its whole run.
var summary = regexp.MustCompile(`(?m)^\x16?(PASS|FAIL|testing: warning: no tests to run)\n`)

func runOne(test string) (out []byte, passed bool) {
	// Of a repeated flag, the last value counts.
	args := append(slices.Clone(os.Args[1:]), "-test.run=^"+test+"$", "-test.testlogfile="+inputLog(test))
	out, err := child(args...).CombinedOutput()
	out = summary.ReplaceAll(out, nil)
	if verdict := "--- FAIL: " + test + " "; err != nil && !bytes.Contains(out, []byte(verdict)) {
		out = fmt.Appendf(out, "%s(0.00s)\n    its process: %v\n", framed(verdict), err)
	}
	return out, err == nil
}

// framed marks a line that go test -json is to interpret.
func framed(line string) string {
	if testFlag[any]("v") == "test2json" {
		return "\x16" + line
	}
	return line
}

// inputLog is where a test's process lists the files and variables that it reads, or "" if go test
// has not asked for them.
func inputLog(test string) string {
	if merged := testFlag[string]("testlogfile"); merged != "" {
		return merged + "." + test
	}
	return ""
}

// mergeInputLogs writes the list by which go test decides whether a cached result is still valid.
func mergeInputLogs(tests []string) error {
	const header = "# test log\n"
	path, merged := testFlag[string]("testlogfile"), []byte(header)
	if path == "" {
		return nil
	}
	for _, test := range tests {
		text, err := os.ReadFile(inputLog(test))
		if err := errors.Join(err, os.Remove(inputLog(test))); err != nil {
			return err
		}
		merged = append(merged, bytes.TrimPrefix(text, []byte(header))...)
	}
	return os.WriteFile(path, merged, 0o644)
}
