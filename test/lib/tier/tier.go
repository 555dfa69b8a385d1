// Package tier skips the tests that do not belong to the tier being run. PEN_TIER names it:
//
//	quick  make test: any user, and nothing but Go and the system's shell
//	root   make test-root and .ci/run: also what needs root, another program or seconds of time
//	long   make test-long and .ci/run full: also what needs another build of pen
//
// Without the variable, go test runs whatever the machine allows.
package tier

import (
	"os"
	"os/exec"
	"testing"
)

// Heavy is the reason of NotQuick for a test that costs seconds of CPU time.
const Heavy = "is heavy"

// current returns PEN_TIER. It fails the test if that names no tier.
func current(t testing.TB) string {
	t.Helper()
	// Read during the test, so that go test keeps a cached result for each tier.
	name := os.Getenv("PEN_TIER")
	if name != "" && name != "quick" && name != "root" && name != "long" {
		t.Fatalf("PEN_TIER is %q; the tiers are quick, root and long", name)
	}
	return name
}

// Quick reports whether this is the first tier.
func Quick(t testing.TB) bool {
	t.Helper()
	return current(t) == "quick"
}

// NotQuick skips the test in the first tier, for a reason such as "waits out a timeout".
func NotQuick(t testing.TB, reason string) {
	t.Helper()
	if Quick(t) {
		t.Skipf("%s: left to make test-root", reason)
	}
}

// OnlyLong skips the test in the first two tiers, for a reason such as "needs another build".
func OnlyLong(t testing.TB, reason string) {
	t.Helper()
	if name := current(t); name == "quick" || name == "root" {
		t.Skipf("%s: left to make test-long", reason)
	}
}

// AllocsPerRun is testing.AllocsPerRun for a count that depends on inlining. The first tier compiles
// without that, so there it runs f as often, but returns 0.
func AllocsPerRun(t testing.TB, runs int, f func()) float64 {
	t.Helper()
	n := testing.AllocsPerRun(runs, f)
	if Quick(t) {
		t.Log("allocations are not counted without inlining: left to make test-root")
		return 0
	}
	return n
}

// NoPauses skips the test in make stress, which pauses its processes, for a reason such as
// "measures time".
func NoPauses(t testing.TB, reason string) {
	t.Helper()
	if os.Getenv("PEN_STRESS") == "1" {
		t.Skipf("%s: left out by make stress", reason)
	}
}

// Need skips the test if something that a machine may lack is missing, and in the first tier even if
// it is there. With PEN_CI=1 the other tiers may lack nothing, and the test fails.
func Need(t testing.TB, ok bool, what string) {
	t.Helper()
	NotQuick(t, "needs "+what)
	switch {
	case ok:
	case os.Getenv("PEN_CI") == "1":
		t.Fatalf("needs %s, and PEN_CI allows no skip", what)
	default:
		t.Skipf("needs %s", what)
	}
}

// NeedRoot is Need for the rights of root.
func NeedRoot(t testing.TB) {
	t.Helper()
	Need(t, os.Geteuid() == 0, "root")
}

// NeedProgram is Need for a program that .ci/peers installs. It returns the program's path.
func NeedProgram(t testing.TB, name string) string {
	t.Helper()
	path, err := exec.LookPath(name)
	Need(t, err == nil, name)
	return path
}
