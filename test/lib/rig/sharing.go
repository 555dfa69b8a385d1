//go:build linux

package rig

import (
	"strings"
	"sync"
	"testing"

	"pen/test/lib/tier"
)

// A Reason says why a test needs the machine to itself.
type Reason string

// The reasons. A test that watches clients forgives a lost connect when the machine was late, so
// beside other tests it would detect less.
const (
	MeasuresTime   Reason = "measures time"
	WatchesClients Reason = "watches clients"
	MakesLoad      Reason = "makes load"
)

// Long marks a test that runs alone, and skips it in a short run and in make stress. The scripts
// in .ci find the call in the source, so it must be in a test file.
func Long(t testing.TB, why Reason) {
	t.Helper()
	if testing.Short() {
		t.Skipf("%s: left out by go test -short", why)
	}
	tier.NoPauses(t, string(why))
	longTests.Store(t.Name(), true)
}

// Slow is Long for a test that mostly waits and measures no time, so that it may run beside others.
func Slow(t testing.TB) {
	t.Helper()
	if testing.Short() {
		t.Skip("long: left out by go test -short")
	}
}

// longTests has the names of the tests that have called Long.
var longTests sync.Map

// ParallelUnlessLong lets a test run beside others, unless it or its top-level test has
// called Long: those measure time or make load, and have the machine to themselves.
func ParallelUnlessLong(t *testing.T) {
	if !isLong(t) {
		t.Parallel()
	}
}

// Timing returns the value of `timing` for a test's cluster. Beside other tests it is "wan", whose
// lease outlasts a pause of 300 ms instead of 60. After Long it is empty, for the shipped default.
func Timing(t testing.TB) string {
	if isLong(t) {
		return ""
	}
	return "wan"
}

func isLong(t testing.TB) bool {
	top, _, _ := strings.Cut(t.Name(), "/")
	_, itself := longTests.Load(t.Name())
	_, inherited := longTests.Load(top)
	return itself || inherited
}
