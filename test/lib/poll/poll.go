// Package poll lets a test wait for a condition. It imports nothing of pen, and starts no goroutine,
// so every test can use it, also in a synctest bubble.
package poll

import (
	"testing"
	"time"
)

// Report says what is wrong when a condition has not come true. A function is called only then, so
// it can say what the condition saw last.
type Report interface{ string | func() string }

// Every is a fixed rest between two attempts. Without it, the rest grows with the time that an
// attempt takes.
type Every time.Duration

// Until asks cond until it holds. If it still does not after limit, Until ends the test with the
// report. It must be called from the test's goroutine.
func Until[R Report](t testing.TB, limit time.Duration, cond func() bool, report R, pace ...Every) {
	t.Helper()
	if !Expect(t, limit, cond, report, pace...) {
		t.FailNow()
	}
}

// Expect is like Until, but lets the failed test go on, so any goroutine may call it. It reports
// whether cond came true.
func Expect[R Report](t testing.TB, limit time.Duration, cond func() bool, report R, pace ...Every) bool {
	t.Helper()
	if Holds(limit, cond, pace...) {
		return true
	}
	// A report that asks a broken process may end the test itself, so the limit is named first.
	t.Errorf("waited %v in vain", limit)
	switch r := any(report).(type) {
	case string:
		t.Error(r)
	case func() string:
		t.Error(r())
	}
	return false
}

// Holds reports whether cond comes true within limit, and asks it at least once. It is for the
// callers to whom neither result is a failure.
func Holds(limit time.Duration, cond func() bool, pace ...Every) bool {
	began := time.Now()
	for {
		asked := time.Now()
		if cond() {
			return true
		}
		if time.Since(began) > limit {
			return false
		}
		time.Sleep(rest(time.Since(asked), time.Since(began), pace))
	}
}

func rest(attempt, waited time.Duration, pace []Every) time.Duration {
	if len(pace) > 0 {
		return time.Duration(pace[0])
	}
	// Many conditions start a program. Asked without rest, they would take the processors from
	// the nodes that they wait for.
	return max(min(10*attempt, waited/4, 150*time.Millisecond), 3*time.Millisecond)
}
